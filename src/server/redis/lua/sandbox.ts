/**
 * What a script sees. It returns a function that runs a script, or only compiles it if there are no keys. Each run gets globals and libraries
 * of its own, so no script can change what another one does.
 */
export const sandbox = String.raw`
local command, sha1hex, decode, null = ...
local getinfo = debug.getinfo
string.dump = nil
getmetatable('').__metatable = false

local function call(...)
  local reply = command(...)
  if type(reply) == 'table' and reply.err then error(reply) end
  return reply
end

local function errorAsText(ok, first, ...)
  if not ok and type(first) == 'table' and type(first.err) == 'string' then return false, first.err end
  return ok, first, ...
end

local escapes = { ['"'] = '\\"', ['\\'] = '\\\\', ['/'] = '\\/', ['\b'] = '\\b', ['\f'] = '\\f', ['\n'] = '\\n', ['\r'] = '\\r', ['\t'] = '\\t' }
local function escape(character) return escapes[character] or string.format('\\u%04x', character:byte()) end

local function encode(value, depth)
  local kind = type(value)
  if value == nil or value == null then return 'null' end
  if kind == 'string' then return '"' .. value:gsub('[%c"\\/]', escape) .. '"' end
  if kind == 'boolean' or (kind == 'number' and value - value == 0) then return tostring(value) end
  if kind ~= 'table' or depth > 1000 then error('Cannot serialise ' .. kind, 0) end
  local parts, count, last = {}, 0, 0
  for name in pairs(value) do
    count = count + 1
    last = last and type(name) == 'number' and name >= 1 and name % 1 == 0 and math.max(last, name)
  end
  if last and last > 0 then
    if last > 10 and last > 2 * count then error('Cannot serialise table: excessively sparse array', 0) end
    for i = 1, last do parts[i] = encode(rawget(value, i), depth + 1) end
    return '[' .. table.concat(parts, ',') .. ']'
  end
  for name, member in pairs(value) do
    if type(name) ~= 'string' and type(name) ~= 'number' then error('Cannot serialise a key that is a ' .. type(name), 0) end
    parts[#parts + 1] = encode(tostring(name), 0) .. ':' .. encode(member, depth + 1)
  end
  return '{' .. table.concat(parts, ',') .. '}'
end

local globals = {
  pcall = function(...) return errorAsText(pcall(...)) end,
  redis = {
    call = call,
    pcall = command,
    sha1hex = function(text) return sha1hex(tostring(text)) end,
    status_reply = function(text) return { ok = text } end,
    error_reply = function(text) return { err = text:find(' ', 1, true) and text:gsub('^%-', '') or 'ERR ' .. text } end,
    replicate_commands = function() return true end,
    log = function() end,
    LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
  },
  cjson = {
    null = null,
    encode = function(value) return encode(value, 0) end,
    decode = function(text)
      local value = decode(tostring(text))
      if value == nil then error('The text is not JSON', 2) end
      return value
    end,
  },
}
for name in ([[assert error getmetatable ipairs next pairs rawequal rawget rawset select setmetatable tonumber tostring type unpack xpcall
  _VERSION coroutine math string table]]):gmatch('%S+') do globals[name] = _G[name] end

local guard = {
  __metatable = false,
  __newindex = function() error('Attempt to modify a readonly table', 2) end,
  __index = function(own, name)
    local value = globals[name]
    if name == '_G' then return own end
    if value == nil then error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2) end
    if type(value) ~= 'table' then return value end
    local copy = {}
    for member, each in next, value do copy[member] = each end
    rawset(own, name, copy)
    return copy
  end,
}

local function describe(problem)
  local text = type(problem) == 'table' and rawget(problem, 'err')
  if type(text) ~= 'string' then text = 'ERR ' .. tostring(problem) end
  for level = 2, 20 do
    local place = getinfo(level, 'Sl')
    if place and place.source == '@user_script' then return { text, place.currentline } end
  end
  return { text, 1 }
end

local compiled = setmetatable({}, { __mode = 'v' })

return function(source, keys, args)
  local script, problem = compiled[source], 'user_script:1: compiled code is not taken'
  if not script and source:byte() ~= 27 then script, problem = loadstring(source:gsub('^#![^\n]*', ''), '@user_script') end
  if not script then return { err = 'ERR Error compiling script (new function): ' .. problem } end
  compiled[source] = script
  if not keys then return nil end
  setfenv(script, setmetatable({ KEYS = keys, ARGV = args }, guard))
  local ok, result = xpcall(script, describe)
  if ok then return result end
  if type(result) ~= 'table' then result = { 'ERR ' .. tostring(result), 1 } end
  return { err = result[1] .. ' script: ' .. sha1hex(source) .. ', on @user_script:' .. result[2] .. '.' }
end
`;
