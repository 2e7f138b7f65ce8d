-- An Envoy Lua filter that reads the token usage of streamed and plain LLM responses, in the formats of OpenAI (Chat
-- Completions, Responses, Embeddings), Anthropic, Gemini and Bedrock's Converse. See docs/guides/llm-tokens.md. It sets
-- this dynamic metadata:
--
--   token.usage:total        the sum of the next four
--   token.usage:uncached     the tokens of the prompt that were neither read from nor written to the model's cache
--   token.usage:cache_read   the tokens of the prompt that were read from the cache
--   token.usage:cache_write  the tokens of the prompt that were written to the cache
--   token.usage:output       the tokens of the output
--   token.usage:model        the model that the response names, or "" if it names none or several
--   token.usage:cost         the value for the weir_cost entry: "reported", or "estimated" if the tokens may be wrong
--
-- A POST costs the usage that its response reports, so that a new endpoint is not free. On a path that neither list
-- below has, that usage may repeat an earlier one, so it counts as an estimate. Other requests cost 0 tokens.

-- The endings of the paths that generate tokens. A client can disconnect at any time, so the metadata holds an estimate
-- until the model reports the usage.
local METERED_PATHS = {
  "/completions", "/responses", "/responses/compact", "/embeddings", -- OpenAI
  "/v1/messages", ":rawPredict", ":streamRawPredict", -- Anthropic, also on Vertex AI
  ":generateContent", ":streamGenerateContent", ":embedContent", ":batchEmbedContents", "/interactions", -- Gemini
  "/converse", "/converse-stream", "/invoke", "/invoke-with-response-stream", -- Bedrock
}
-- Vertex AI counts Anthropic's tokens on this path, which is not metered despite its ending.
local VERTEX_COUNT_PATH = "/models/count%-tokens:rawpredict$"
-- Lua patterns for the lowercase paths that cost nothing. Their responses may count tokens or repeat an earlier usage.
local FREE_PATHS = {
  "/count_tokens$", ":counttokens$", "/input_tokens$", "/tokenize$",
  "/cancel$", "/archive$", "/chat/completions/chatcmpl%-[^/]+$", "/v1/sessions/[^/:]+$", "/threads/[^/]+/runs/[^/]+$",
}
-- A completion stream reports usage only on request. Set this to false if your server rejects stream_options.
local ADD_STREAM_OPTIONS = true

local NAMESPACE = "token.usage"
-- Tells envoy_on_response that a request is neither metered nor free.
local UNLISTED_NAMESPACE = "token.unlisted"
local BYTES_PER_TOKEN = 4
-- The size of an image or a file says little about its tokens, so each adds at most this to an estimate.
local MEDIA_BYTES_MAX = 1000 * BYTES_PER_TOKEN
-- Longer than any key or number that the filter reads, even if each letter is escaped.
local TEXT_BYTES_MAX = 128
-- The depth of `usage.iterations[].input_tokens`.
local PATH_DEPTH_MAX = 4
-- A proxy behind Envoy may decode the path, and the model's server may decode it again.
local URL_DECODINGS_MAX = 2

local function set_of(words)
  local set = {}
  for word in words:gmatch("%S+") do set[word] = true end
  return set
end

-- Only these objects hold usage. Any other may be the model's output, or the client's input sent back. In a path, an array
-- element has an empty name.
local USAGE_PATHS = set_of("usage message.usage response.usage interaction.usage usageMetadata .usageMetadata")
local DETAIL_PATHS = set_of("usage.prompt_tokens_details usage.input_tokens_details response.usage.input_tokens_details")
local MODEL_PATHS = { [""] = true, message = true, response = true, interaction = true }
-- Converse counts as Anthropic does, under other names.
local CONVERSE_KEYS = {
  inputTokens = "input_tokens", outputTokens = "output_tokens", totalTokens = "total_tokens",
  cacheReadInputTokens = "cache_read_input_tokens", cacheWriteInputTokens = "cache_creation_input_tokens",
}
local ITERATION_PATH = "usage.iterations."
local ERROR_TYPES = set_of("error response.failed")
local OUTPUT_KEYS = set_of("content text delta arguments partial_json refusal thinking reasoning reasoning_content")
local MEDIA_KEYS = set_of("url image_url data file_data")
-- A response with such a content type reports no usage.
local MEDIA_TYPES = set_of("audio image video")
-- Bedrock streams in binary frames, which the scanner would misread.
local EVENT_STREAM_TYPE = "application/vnd.amazon.eventstream"

local function decode_byte(hex) return string.char(tonumber(hex, 16)) end

-- Some servers ignore path parameters and trailing whitespace. Others allow both characters in the name of a model.
local SEGMENT_PATTERNS = { "^[^;%s%c]*", ".*" }

-- Removes what some servers ignore: case, extra slashes and dot segments.
local function normalize_path(path, segment_pattern)
  local segments = {}
  for segment in path:lower():gmatch("[^/\\]+") do
    local name = segment:match(segment_pattern)
    if name == ".." then
      table.remove(segments)
    elseif name ~= "." and name ~= "" then
      table.insert(segments, name)
    end
  end
  return "/" .. table.concat(segments, "/")
end

local function is_free_path(path)
  for _, pattern in ipairs(FREE_PATHS) do
    if path:find(pattern) then return true end
  end
  return false
end

-- Returns the normalized path if any reading of the URL is metered. Otherwise returns nil, and whether every reading is free.
local function classify_url(url)
  local is_free = true
  for _ = 1, URL_DECODINGS_MAX do
    url = url:match("^[^?#]*"):gsub("%%(%x%x)", decode_byte)
    for _, segment_pattern in ipairs(SEGMENT_PATTERNS) do
      local path = normalize_path(url, segment_pattern)
      for _, ending in ipairs(METERED_PATHS) do
        if path:sub(-#ending) == ending:lower() and not path:find(VERTEX_COUNT_PATH) then return path end
      end
      is_free = is_free and is_free_path(path)
    end
  end
  return nil, is_free
end

-- The characters at which the scanner stops. It skips the commas of an array, so an embedding takes one step.
local STRING_MARKS = { '"', "\\" }
local VALUE_MARKS = { '"', "{", "}", "[", "]", "," }
local OTHER_MARKS = { '"', "{", "}", "[", "]", ":" }

-- Returns the position of the next mark, or #chunk + 1. A plain search for each mark is far faster than one pattern, and
-- `positions` caches the results, so that no part of the chunk is searched twice.
local function find_mark(chunk, start, marks, positions)
  local nearest = #chunk + 1
  for _, mark in ipairs(marks) do
    if (positions[mark] or 0) < start then positions[mark] = chunk:find(mark, start, true) or #chunk + 1 end
    nearest = math.min(nearest, positions[mark])
  end
  return nearest
end

-- Returns a function that takes JSON or server-sent events, in chunks that may end anywhere. For each member of an
-- object, it calls on_value(path of the object, key, start of the text, length of the text), where the text of an object
-- or array is empty. It returns the key and the length of a string that the chunk leaves unfinished.
local function create_scanner(on_value)
  local depth, path, key = 0, {}, nil
  local text, bytes, in_string, is_escaped = "", 0, false, false
  local function on_punctuation(mark)
    if mark ~= ":" and key and depth > 0 then
      on_value(depth <= PATH_DEPTH_MAX and table.concat(path, ".", 1, depth - 1) or "?", key, text, bytes)
    end
    if mark == ":" then
      key = text:find("\\", 1, true) and text:gsub("\\u00(%x%x)", decode_byte) or text
    elseif mark == "{" or mark == "[" then
      if depth <= PATH_DEPTH_MAX then path[depth] = key or "" end
      depth, key = depth + 1, nil
    else
      if mark ~= "," then depth = math.max(depth - 1, 0) end
      key = nil
    end
    text, bytes = "", 0
  end
  local function append(source, first, last)
    text = text .. source:sub(first, math.min(last, first + TEXT_BYTES_MAX - #text - 1))
    bytes = bytes + last - first + 1
  end
  return function(chunk)
    local start, positions = 1, {}
    while start <= #chunk do
      local marks = in_string and STRING_MARKS or key and VALUE_MARKS or OTHER_MARKS
      local stop = find_mark(chunk, is_escaped and start + 1 or start, marks, positions)
      local mark = chunk:sub(stop, stop)
      if in_string then
        in_string, is_escaped = mark ~= '"', mark == "\\"
        append(chunk, start, is_escaped and stop or stop - 1)
      elseif mark == '"' then
        in_string, text, bytes = depth > 0, "", 0
      else
        local literal = key and stop > start and chunk:sub(start, stop - 1):match("%S+")
        if literal then append(literal, 1, #literal) end
        if mark ~= "" then on_punctuation(mark) end
      end
      start = stop + 1
    end
    if in_string then return key, bytes end
  end
end

-- `usage` has the keys of the metadata, and `is_estimate`. A missing count is 0. No part of the total is ever negative,
-- because Envoy would drop a negative price.
local function publish(handle, usage)
  local metadata = handle:streamInfo():dynamicMetadata()
  local rest = usage.total or 0
  metadata:set(NAMESPACE, "total", rest)
  for _, key in ipairs({ "output", "cache_read", "cache_write" }) do
    local count = math.max(math.min(usage[key] or 0, rest), 0)
    metadata:set(NAMESPACE, key, count)
    rest = rest - count
  end
  metadata:set(NAMESPACE, "uncached", rest)
  metadata:set(NAMESPACE, "model", usage.model or "")
  metadata:set(NAMESPACE, "cost", usage.is_estimate and "estimated" or "reported")
end

function envoy_on_request(request)
  local headers = request:headers()
  local metered_path, is_free = classify_url(headers:get(":path") or "")
  publish(request, {})
  if metered_path and headers:get("upgrade") then
    return request:respond(
      { [":status"] = "400", ["content-type"] = "application/json" },
      '{"error":{"message":"Cannot count tokens over a WebSocket. Send a POST request.","code":"unsupported_upgrade"}}'
    )
  end
  if is_free or headers:get(":method"):upper() ~= "POST" then return end
  -- The filter cannot read a compressed response.
  headers:replace("accept-encoding", "identity")
  -- Only an estimate needs the request body, so an upload is not buffered.
  if not metered_path then return request:streamInfo():dynamicMetadata():set(UNLISTED_NAMESPACE, "post", true) end
  local body = request:body()
  local json = body and body:getBytes(0, body:length()) or ""
  local prompt_bytes, is_streamed, has_usage = #json, false, false
  create_scanner(function(path, key, text, bytes)
    if MEDIA_KEYS[key] then prompt_bytes = prompt_bytes - math.max(bytes - MEDIA_BYTES_MAX, 0) end
    -- Some servers also accept 1 or "yes".
    if path == "" and key == "stream" then is_streamed = text ~= "false" and text ~= "null" end
    if path == "" and key == "stream_options" then has_usage = false end
    if path == "stream_options" and key == "include_usage" then has_usage = text == "true" end
  end)(json)
  local needs_option = ADD_STREAM_OPTIONS and metered_path:find("/completions$") and is_streamed and not has_usage
  -- Of duplicate keys, JSON parsers keep the last.
  local unclosed = needs_option and json:match("^(.*)}")
  if unclosed then body:setBytes(unclosed .. ',"stream_options":{"include_usage":true}}') end
  publish(request, { total = math.ceil(prompt_bytes / BYTES_PER_TOKEN), is_estimate = true })
end

local function add_piece(size, bytes) size.pieces, size.bytes = size.pieces + 1, size.bytes + bytes end

-- Adds one JSON member of the response to `seen`.
local function observe(seen, path, key, text, bytes)
  if path == ITERATION_PATH and key == "model" then
    if text ~= "null" then seen.iteration_models[text] = true end
  elseif USAGE_PATHS[path] or path == ITERATION_PATH then
    if key == "iterations" and text ~= "null" then seen.iterations = {} end
    local count = tonumber(text:match("^%d+$") or 0)
    -- Some servers send zeros until the last event, and Anthropic's first event has a provisional output count.
    if count == 0 or path == "message.usage" and key == "output_tokens" then return end
    if path == ITERATION_PATH then
      seen.iterations[key] = (seen.iterations[key] or 0) + count
    else
      seen.usage[CONVERSE_KEYS[key] or key] = count
    end
  elseif DETAIL_PATHS[path] and (key == "cached_tokens" or key == "cache_write_tokens") then
    seen.usage[key] = tonumber(text:match("^%d+$") or 0)
  elseif MODEL_PATHS[path] and (key == "model" or key == "modelVersion") then
    -- Azure's first event has an empty name.
    seen.model = text ~= "null" and text:match("^[ -~]+$") or seen.model
  elseif path == "" and (key == "error" and text ~= "null" or key == "type" and ERROR_TYPES[text]) then
    seen.has_failed = true
  elseif path == "" and key == "type" and text:find("^response%.") then
    -- The other events of a Responses stream repeat the text of its deltas.
    seen.output = seen.deltas
  elseif OUTPUT_KEYS[key] and bytes > 0 and text ~= "null" then
    add_piece(seen.texts, bytes)
    if path == "" and key == "delta" then add_piece(seen.deltas, bytes) end
  end
end

-- Returns the highest count that any of the keys has. Anthropic's top-level counts omit some iterations, such as a compaction.
local function read_count(seen, key, ...)
  return key and math.max(seen.usage[key] or 0, seen.iterations[key] or 0, read_count(seen, ...)) or 0
end

-- Returns nil if another model ran an iteration, as an advisor does, because its tokens may have a higher price.
local function read_model(seen)
  for model in pairs(seen.iteration_models) do
    if model ~= seen.model then return nil end
  end
  return seen.model
end

-- Returns the reported input and output tokens. 0 means that the model has not reported them.
local function read_reported(seen)
  local function get(key) return read_count(seen, key) end
  if seen.usage.totalTokenCount then
    local output = get("candidatesTokenCount") + get("thoughtsTokenCount")
    return get("totalTokenCount") - output, output
  end
  if seen.usage.total_input_tokens then
    local output = get("total_output_tokens") + get("total_thought_tokens")
    return math.max(get("total_input_tokens"), get("total_tokens") - output), output
  end
  local cached = get("cache_creation_input_tokens") + get("cache_read_input_tokens")
  return (seen.usage.prompt_tokens or get("input_tokens")) + cached, seen.usage.completion_tokens or get("output_tokens")
end

-- Returns the total tokens, the output tokens, and whether they include an estimate. An estimate needs `estimated_prompt`.
local function count_tokens(seen, estimated_prompt, unfinished_bytes)
  local input, output = read_reported(seen)
  local reported = seen.usage.total_tokens
  -- Some servers count thinking only in the total.
  if reported then return reported, input > 0 and math.max(output, reported - input) or output, false end
  local size = seen.output
  local estimated_output = math.max(size.pieces, math.ceil((size.bytes + unfinished_bytes) / BYTES_PER_TOKEN))
  if seen.has_failed and output + estimated_output == 0 then return 0, 0, false end
  if not estimated_prompt then return input + output, output, false end
  local all_output = output > 0 and output or estimated_output
  local total = (input > 0 and input or estimated_prompt) + all_output
  return total, all_output, total > input + output
end

function envoy_on_response(response)
  local headers, metadata = response:headers(), response:streamInfo():dynamicMetadata()
  local usage = metadata:get(NAMESPACE)
  local estimated_prompt = usage and usage.cost == "estimated" and usage.total
  -- An earlier filter rejected the request, or the request is free.
  if not estimated_prompt and not metadata:get(UNLISTED_NAMESPACE) then return end
  if tonumber(headers:get(":status")) >= 300 then return publish(response, {}) end
  local content_type = headers:get("content-type") or ""
  if content_type:find(EVENT_STREAM_TYPE, 1, true) then return end
  if not estimated_prompt and MEDIA_TYPES[content_type:match("^%a*")] then return end

  -- `iterations` holds sums over the array. `output` is whichever of `texts` and `deltas` measures the output.
  local seen = {
    usage = {}, iterations = {}, iteration_models = {}, texts = { pieces = 0, bytes = 0 }, deltas = { pieces = 0, bytes = 0 },
  }
  seen.output = seen.texts
  local scan = create_scanner(function(path, key, text, bytes) observe(seen, path, key, text, bytes) end)
  if (headers:get("content-encoding") or "identity") ~= "identity" then
    response:logWarn("cannot read token usage: the upstream ignored accept-encoding. Turn off its compression.")
    scan = function(chunk) add_piece(seen.texts, #chunk * BYTES_PER_TOKEN) end
  end

  for chunk in response:bodyChunks() do
    local open_key, open_bytes = scan(chunk:getBytes(0, chunk:length()))
    local is_output = open_key == "delta" or OUTPUT_KEYS[open_key] and seen.output == seen.texts
    local total, output, is_estimate = count_tokens(seen, estimated_prompt, is_output and open_bytes or 0)
    publish(response, {
      total = total,
      output = output,
      cache_read = read_count(seen, "cache_read_input_tokens", "cached_tokens", "cachedContentTokenCount", "total_cached_tokens"),
      cache_write = read_count(seen, "cache_creation_input_tokens", "cache_write_tokens"),
      model = read_model(seen),
      is_estimate = is_estimate or not estimated_prompt and total > 0,
    })
  end
end
