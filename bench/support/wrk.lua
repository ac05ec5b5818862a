-- Sends prepared requests, so that the script does the same work whatever they contain. See wrk.ts.
local ffi = require('ffi')
ffi.cdef([[
  typedef struct { long seconds; long nanoseconds; } timespec;
  int clock_gettime(int clock, timespec *time);
  int usleep(unsigned int microseconds);
  int getpid(void);
  int kill(int pid, int signal);
]])
local CLOCK_MONOTONIC = 1
local SIGINT = 2
local DRAIN_MS = 50

local function setting(name)
  return tonumber(os.getenv(name))
end

local time = ffi.new('timespec')
local function nowMs()
  ffi.C.clock_gettime(CLOCK_MONOTONIC, time)
  return tonumber(time.seconds) * 1e3 + tonumber(time.nanoseconds) / 1e6
end

local threads = {}
function setup(thread)
  thread:set('threadIndex', #threads)
  table.insert(threads, thread)
end

local requests = {}
function init()
  local bytes = setting('REQUEST_BYTES')
  local count = setting('THREAD_REQUESTS')
  local file = assert(io.open(os.getenv('REQUEST_FILE'), 'rb'))
  file:seek('set', threadIndex * count * bytes)
  for i = 1, count do
    requests[i] = file:read(bytes)
  end
  file:close()
  openedMs = nowMs()
end

local sent = 0
local function nextRequest()
  sent = sent + 1
  return requests[(sent - 1) % #requests + 1]
end

results = {}
local periodMs = setting('PERIOD_MS')
if periodMs then
  -- Each connection has its own thread and timetable. A late response does not move the timetable.
  request = nextRequest

  -- The timers of wrk count whole milliseconds, so the thread sleeps instead.
  function delay()
    dueMs = dueMs or (math.ceil(nowMs() / periodMs) + threadIndex / setting('THREADS')) * periodMs
    ffi.C.usleep(math.max(0, math.ceil((dueMs - nowMs()) * 1e3)))
    return 0
  end

  function response(_, _, body)
    if not dueMs then
      error('a response has come before any request: ' .. body)
    end
    table.insert(results, nowMs() - dueMs)
    dueMs = dueMs + periodMs
  end
else
  -- Once the connections are open, each request follows a response, so counting requests counts responses.
  local leadMs = setting('LEAD_MS')
  local durationMs = setting('DURATION_MS')
  local startedMs, sentBefore

  function request()
    local atMs = nowMs()
    if not startedMs then
      if atMs >= openedMs + leadMs then
        startedMs, sentBefore = atMs, sent
      end
    elseif atMs >= startedMs + durationMs and #results == 0 then
      results[1] = 1e3 * (sent - sentBefore) / (atMs - startedMs)
      -- The signal wakes the main thread of wrk, which can only wait for whole seconds.
      wrk.thread:stop()
      ffi.C.kill(ffi.C.getpid(), SIGINT)
    end
    return nextRequest()
  end
end

function done()
  -- The last responses get time to arrive before the connections close. Webdis may else send them to the next run.
  ffi.C.usleep(DRAIN_MS * 1e3)
  for _, thread in ipairs(threads) do
    for _, result in ipairs(thread:get('results')) do
      print('result ' .. result)
    end
    if periodMs then
      -- A request that is unanswered at the end counts with the time that it has waited so far.
      local endMs = thread:get('openedMs') + setting('DURATION_MS')
      for atMs = thread:get('dueMs'), endMs, periodMs do
        print('result ' .. endMs - atMs)
      end
    end
  end
end
