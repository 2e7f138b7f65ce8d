/** Model responses in each format that envoy/llm-usage.lua reads. A complete one has 123 input and 4,567 output tokens. */
export const USAGE = { prompt_tokens: 123, completion_tokens: 4567, total_tokens: 4690 };
const IMITATION = { usage: { total_tokens: 1, input_tokens: 1, output_tokens: 99_999 } };

export const toEvents = (...events: object[]): string =>
  events.map((event) => `event: message\r\ndata: ${JSON.stringify(event)}\r\n\r\n`).join('');
export const toDelta = (content: string, usage: object | null = null) => ({
  choices: [{ delta: { content, refusal: null } }],
  usage,
});
export const ANTHROPIC_USAGE = {
  input_tokens: 100,
  cache_creation_input_tokens: 20,
  cache_read_input_tokens: 3,
};
export const ANTHROPIC_START = toEvents(
  {
    type: 'message_start',
    message: { content: [], usage: { ...ANTHROPIC_USAGE, output_tokens: 1 } },
  },
  { type: 'content_block_delta', delta: { type: 'text_delta', text: 'Twenty bytes of text' } },
);
export const RESPONSES_USAGE = {
  input_tokens: 123,
  input_tokens_details: { cached_tokens: 9 },
  output_tokens: 4567,
  total_tokens: 4690,
};

const ITERATIONS_USAGE = {
  input_tokens: 20,
  output_tokens: 567,
  iterations: [
    { type: 'compaction', input_tokens: 80, cache_read_input_tokens: 3, output_tokens: 4000 },
    { type: 'message', input_tokens: 20, output_tokens: 567 },
  ],
};
export const GEMINI_START = {
  candidates: [{ content: { parts: [{ text: 'Twenty bytes of text' }] } }],
  usageMetadata: { promptTokenCount: 123, totalTokenCount: 123 },
};
export const GEMINI_END = {
  usageMetadata: {
    promptTokenCount: 123,
    candidatesTokenCount: 567,
    totalTokenCount: 4690,
    thoughtsTokenCount: 4000,
  },
};

export const INTERACTION_USAGE = {
  total_input_tokens: 100,
  total_tool_use_tokens: 23,
  total_output_tokens: 567,
  total_thought_tokens: 4000,
  total_tokens: 4690,
};
export const TEXT = 'Twenty bytes of text';
/** Some servers put the type of an event last. */
export const RESPONSES_START = toEvents(
  { response: { instructions: [{ content: TEXT }], usage: null }, type: 'response.created' },
  ...Array.from({ length: 200 }, () => ({ delta: TEXT, type: 'response.output_text.delta' })),
  { text: TEXT.repeat(200), type: 'response.output_text.done' },
  { type: 'response.content_part.done', part: { text: TEXT.repeat(200) } },
  { type: 'response.output_item.done', item: { content: [{ text: TEXT.repeat(200) }] } },
);

export const CONVERSE_USAGE = {
  inputTokens: 100,
  cacheReadInputTokens: 3,
  cacheWriteInputTokens: 20,
  outputTokens: 4567,
  totalTokens: 4690,
};
export const CACHE_DETAILS = { cached_tokens: 3, cache_write_tokens: 20 };

export const COMPLETE_RESPONSES = {
  'a Converse response': JSON.stringify({ usage: CONVERSE_USAGE }),
  'a Gemini interaction': JSON.stringify({ usage: INTERACTION_USAGE }),
  'a Gemini interaction stream': toEvents(
    { event_type: 'content.delta', delta: { text: TEXT } },
    { event_type: 'interaction.completed', interaction: { usage: INTERACTION_USAGE } },
  ),
  'thinking that is only in the total': JSON.stringify({
    usage: { ...USAGE, completion_tokens: 100 },
  }),
  'Anthropic iterations that are sent twice':
    ANTHROPIC_START + toEvents({ usage: ITERATIONS_USAGE }).repeat(2),
  'a Gemini stream': toEvents(GEMINI_START, GEMINI_END),
  'a Gemini array': JSON.stringify([GEMINI_START, GEMINI_END]),
  'a Gemini response that ends while thinking': JSON.stringify({
    usageMetadata: { promptTokenCount: 123, totalTokenCount: 4690, thoughtsTokenCount: 4567 },
  }),
  'a failure that reports usage': toEvents({
    type: 'response.failed',
    response: { usage: RESPONSES_USAGE },
  }),
  'a plain completion': JSON.stringify({ choices: [], usage: USAGE }, null, 2),
  'a completion stream': `: a "comment\n\n${toEvents(toDelta('Hi'), { usage: USAGE })}data: [DONE]\n\n`,
  'a Responses stream': toEvents(
    { response: { usage: null } },
    { response: { usage: RESPONSES_USAGE, metadata: IMITATION } },
  ),
  'an Anthropic stream': ANTHROPIC_START + toEvents({ usage: { output_tokens: 4567 } }),
  'text that imitates usage': JSON.stringify({
    usage: USAGE,
    choices: [`\\"}]}\n\n${toEvents(IMITATION)}\\`, `"],${JSON.stringify(IMITATION).slice(1)}`],
  }),
  'a tool call that imitates usage': JSON.stringify({
    usage: { ...ANTHROPIC_USAGE, output_tokens: 4567 },
    content: [{ input: { ...IMITATION, message: IMITATION } }, IMITATION],
  }),
};
