-- wrk script: one request after the other, each with a key of its own.
--   METHOD=PUT PATH_=/documents/KEY BODY='{"sku": "SKU-<1-1000>"}' wrk -s load.lua URL
-- KEY stands for the request's key, which is valid base64, <1-9> for a random number in that range, and TURN for 1 and 2 in turns.
-- NOISE in the body stands for so many random characters of base64. They differ for each request.
-- PREFER sets that header, NO_KEY leaves out Idempotency-Key, and each answer must contain the text in EXPECT.
local method, path, body = os.getenv("METHOD") or "POST", os.getenv("PATH_"), os.getenv("BODY")
local prefer, has_key, expected = os.getenv("PREFER"), not os.getenv("NO_KEY"), os.getenv("EXPECT")
local noise_length = tonumber(os.getenv("NOISE") or "0")
local alphabet = { ("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"):byte(1, -1) }
local threads = 0
local codes = {}

local function noise()
  for i = 1, noise_length do codes[i] = alphabet[math.random(64)] end
  return string.char(unpack(codes))
end

local function between(low, high)
  return math.random(tonumber(low), tonumber(high))
end

function setup(thread)
  threads = threads + 1
  thread:set("tid", threads)
end

function init()
  math.randomseed(os.time() + tid * 7919)
  run = string.format("%04d%08d", tid, math.random(0, 99999999))
  n = 0
end

function request()
  n = n + 1
  local key = run .. string.format("%012d", n)
  local fill = function(text) return (text:gsub("KEY", key):gsub("<(%d+)%-(%d+)>", between):gsub("TURN", n % 2 + 1)) end
  local headers = { ["Content-Type"] = "application/json", ["Idempotency-Key"] = has_key and key or nil, ["Prefer"] = prefer }
  return wrk.format(method, fill(path), headers, (fill(body):gsub("NOISE", noise)))
end

-- wrk reads answers only if this function exists.
if expected then
  function response(status, _, answer)
    if not has_reported and not answer:find(expected, 1, true) then
      has_reported = true
      print("Unexpected answer: " .. status .. " " .. answer)
    end
  end
end
