-- An Envoy Lua filter that reads the token usage of streamed and plain LLM responses, in the formats of OpenAI (Chat
-- Completions, Responses, Embeddings) and Anthropic. See docs/guides/llm-tokens.md. It sets this dynamic metadata:
--
--   token.usage:total    the tokens of the prompt and the output
--   token.usage:output   the tokens of the output
--   token.usage:cost     the value for the weir_cost entry: "reported" if the model reported all tokens, else "estimated"
--
-- A client can disconnect at any time, so the metadata holds an estimate until the model reports the usage.

local NAMESPACE = "token.usage"
local BYTES_PER_TOKEN = 4
-- The size of an image or a file says little about its tokens, so each adds at most this to an estimate.
local MEDIA_BYTES_MAX = 1000 * BYTES_PER_TOKEN
-- Longer than any key or number that the filter reads, even if each letter is escaped.
local TEXT_BYTES_MAX = 128
-- The depth of `message.usage.input_tokens`.
local PATH_DEPTH_MAX = 3

local function set_of(words)
  local set = {}
  for word in words:gmatch("%S+") do set[word] = true end
  return set
end

-- Only these objects hold usage. Any other may be the model's output, or the client's input sent back.
local USAGE_PATHS = set_of("usage message.usage response.usage")
local OUTPUT_KEYS = set_of("content text delta arguments partial_json refusal thinking reasoning reasoning_content")
local MEDIA_KEYS = set_of("url image_url data file_data")

local function decode_byte(hex) return string.char(tonumber(hex, 16)) end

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
  return function(chunk)
    for run, mark in chunk:gmatch('([^][{}:,"\\]*)(.?)') do
      if run ~= "" then is_escaped = false end
      if not in_string then
        run = run:match("%S+") or ""
      elseif is_escaped or mark ~= '"' then
        run = run .. mark
      end
      text, bytes = text .. run:sub(1, TEXT_BYTES_MAX - #text), bytes + #run
      if is_escaped then
        is_escaped = mark == ""
      elseif mark == '"' then
        in_string = depth > 0 and not in_string
      elseif in_string then
        is_escaped = mark == "\\"
      elseif mark ~= "" then
        on_punctuation(mark)
      end
    end
    if in_string then return key, bytes end
  end
end

local function publish(handle, total, output, is_estimate)
  local metadata = handle:streamInfo():dynamicMetadata()
  metadata:set(NAMESPACE, "total", total)
  metadata:set(NAMESPACE, "output", output)
  metadata:set(NAMESPACE, "cost", is_estimate and "estimated" or "reported")
end

function envoy_on_request(request)
  -- The filter cannot read a compressed response.
  request:headers():replace("accept-encoding", "identity")
  local is_completion = request:headers():get(":path"):match("^[^?]*"):gsub("%%(%x%x)", decode_byte):lower():find("/completions")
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
  -- A completion stream reports usage only on request. Of duplicate keys, JSON parsers keep the last.
  local unclosed = is_completion and is_streamed and not has_usage and json:match("^(.*)}")
  if unclosed then body:setBytes(unclosed .. ',"stream_options":{"include_usage":true}}') end
  local prompt = math.ceil(prompt_bytes / BYTES_PER_TOKEN)
  publish(request, prompt, 0, true)
end

function envoy_on_response(response)
  local metadata = response:streamInfo():dynamicMetadata():get(NAMESPACE)
  -- An earlier filter rejected the request.
  if not metadata then return end
  if tonumber(response:headers():get(":status")) >= 400 then return publish(response, 0, 0, false) end

  local usage, pieces, output_bytes = {}, 0, 0
  local scan = create_scanner(function(path, key, text, bytes)
    if USAGE_PATHS[path] then
      -- Some servers send zeros until the last event, and Anthropic's first event has a provisional output count.
      local count = tonumber(text:match("^%d+$") or 0)
      if count > 0 and not (path == "message.usage" and key == "output_tokens") then usage[key] = count end
    elseif OUTPUT_KEYS[key] and bytes > 0 and text ~= "null" then
      pieces, output_bytes = pieces + 1, output_bytes + bytes
    end
  end)
  if (response:headers():get("content-encoding") or "identity") ~= "identity" then
    response:logWarn("cannot read token usage: the upstream ignored accept-encoding. Turn off its compression.")
    scan = function(chunk) output_bytes = output_bytes + #chunk * BYTES_PER_TOKEN end
  end

  for chunk in response:bodyChunks() do
    local open_key, open_bytes = scan(chunk:getBytes(0, chunk:length()))
    local seen_bytes = output_bytes + (OUTPUT_KEYS[open_key] and open_bytes or 0)
    local input = usage.prompt_tokens or usage.input_tokens
    local output = usage.completion_tokens or usage.output_tokens
    if usage.total_tokens then
      publish(response, usage.total_tokens, output or 0, false)
    else
      local cached = (usage.cache_creation_input_tokens or 0) + (usage.cache_read_input_tokens or 0)
      local estimated_input = (input or cached > 0) and 0 or metadata.total
      local estimated_output = output and 0 or math.max(pieces, math.ceil(seen_bytes / BYTES_PER_TOKEN))
      local estimated = estimated_input + estimated_output
      publish(response, (input or 0) + cached + (output or 0) + estimated, output or estimated_output, estimated > 0)
    end
  end
end
