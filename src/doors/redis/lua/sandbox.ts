/** The 32-bit functions of Lua's library `bit`. The sandbox calls them by their index, and `tobit` must come first. */
export const bitOperations: Readonly<Record<string, (a: number, b: number) => number>> = {
  tobit: (a) => a,
  bnot: (a) => ~a,
  bswap: (a) => (a << 24) | ((a & 0xff00) << 8) | ((a >>> 8) & 0xff00) | (a >>> 24),
  band: (a, b) => a & b,
  bor: (a, b) => a | b,
  bxor: (a, b) => a ^ b,
  lshift: (a, b) => a << b,
  rshift: (a, b) => (a >>> b) | 0,
  arshift: (a, b) => a >> b,
  rol: (a, b) => (a << b) | (a >>> -b),
  ror: (a, b) => (a >>> b) | (a << -b),
};

/**
 * The Lua code that sets up the environment of scripts. It returns a function that runs a script, or only compiles it
 * if no KEYS are passed. Each run gets its own globals and libraries, so no script can change what another one does.
 */
export const sandbox = String.raw`
local command, sha1hex, decode, bitwise, null = ...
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
  if kind == 'number' then error('Cannot serialise number: must not be NaN or Inf', 0) end
  if kind ~= 'table' then error('Cannot serialise ' .. kind .. ': type not supported', 0) end
  if depth >= 1000 then error('Cannot serialise, excessive nesting (1001)', 0) end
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
    if type(name) ~= 'string' and type(name) ~= 'number' then
      error('Cannot serialise ' .. type(name) .. ': table key must be a number or string', 0)
    end
    parts[#parts + 1] = encode(tostring(name), 0) .. ':' .. encode(member, depth + 1)
  end
  return '{' .. table.concat(parts, ',') .. '}'
end

local function whole(name, place, value)
  return tonumber(value) or error("bad argument #" .. place .. " to '" .. name .. "' (number expected, got " .. type(value) .. ")", 3)
end

local bit = {}
for code, name in ipairs({ ${Object.keys(bitOperations).map((name) => `'${name}'`)} }) do
  local takesOne, takesAny = name == 'tobit' or name == 'bnot' or name == 'bswap', name == 'band' or name == 'bor' or name == 'bxor'
  bit[name] = function(...)
    local args = { ... }
    local result = whole(name, 1, args[1])
    local count = takesAny and select('#', ...) or takesOne and 1 or 2
    if count == 1 then return bitwise(takesAny and 1 or code, result, 0) end
    for i = 2, count do result = bitwise(code, result, whole(name, i, args[i])) end
    return result
  end
end
function bit.tohex(value, digits)
  digits = digits == nil and 8 or bit.tobit(whole('tohex', 2, digits))
  local text = string.format(digits < 0 and '%08X' or '%08x', bit.tobit(whole('tohex', 1, value)) % 2 ^ 32)
  return text:sub(9 - math.min(8, math.abs(digits)))
end

local globals = {
  bit = bit,
  pcall = function(...) return errorAsText(pcall(...)) end,
  redis = {
    call = call,
    pcall = command,
    sha1hex = function(...)
      if select('#', ...) ~= 1 then error({ err = 'ERR wrong number of arguments' }) end
      return sha1hex(...)
    end,
    status_reply = function(text) return { ok = text } end,
    error_reply = function(text) return { err = text:find(' ', 1, true) and text:gsub('^%-', '') or 'ERR ' .. text } end,
    replicate_commands = function() return true end,
    log = function() end,
    LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
  },
  cjson = {
    null = null,
    encode = function(value) return encode(value, 0) end,
    decode = decode,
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
