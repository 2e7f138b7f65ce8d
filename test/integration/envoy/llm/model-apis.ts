/** The response formats of the stand-in model. */

/** The cost of every prompt. */
export const PROMPT_TOKENS = 50;

/** `tokens` counts the output. A stream consists of `start`, its pieces and its end. */
export interface ModelApi {
  buildAnswer(text: string, tokens: number): object;
  readonly start: string;
  formatPiece(text: string): string;
  formatEnd(tokens: number, includesUsage: boolean): string;
}

const formatData = (data: object): string => `data: ${JSON.stringify(data)}\n\n`;
const formatEvent = (type: string, data: object = {}): string =>
  `event: ${type}\n${formatData({ type, ...data })}`;

function buildCompletionApi(
  buildChoice: (text: string, key: 'message' | 'delta') => object,
): ModelApi {
  const buildUsage = (completion_tokens: number) => ({
    prompt_tokens: PROMPT_TOKENS,
    completion_tokens,
    total_tokens: PROMPT_TOKENS + completion_tokens,
  });
  return {
    buildAnswer: (text, tokens) => ({
      choices: [buildChoice(text, 'message')],
      usage: buildUsage(tokens),
    }),
    start: '',
    formatPiece: (text) => formatData({ choices: [buildChoice(text, 'delta')], usage: null }),
    formatEnd: (tokens, includesUsage) =>
      `${includesUsage ? formatData({ choices: [], usage: buildUsage(tokens) }) : ''}data: [DONE]\n\n`,
  };
}

const buildUsage = (output_tokens: number) => ({ input_tokens: PROMPT_TOKENS, output_tokens });

export const MODEL_APIS: Readonly<Record<string, ModelApi>> = {
  '/v1/chat/completions': buildCompletionApi((content, key) => ({ [key]: { content } })),
  '/v1/completions': buildCompletionApi((text) => ({ text })),
  '/v1/responses': {
    buildAnswer: (text, tokens) => ({
      object: 'response',
      output: [{ type: 'message', content: [{ type: 'output_text', text }] }],
      usage: buildUsage(tokens),
    }),
    start: formatEvent('response.created', { response: { usage: null } }),
    formatPiece: (delta) => formatEvent('response.output_text.delta', { delta }),
    formatEnd: (tokens) =>
      formatEvent('response.completed', { response: { usage: buildUsage(tokens) } }),
  },
  '/v1/messages': {
    buildAnswer: (text, tokens) => ({
      content: [{ type: 'text', text }],
      usage: buildUsage(tokens),
    }),
    start:
      formatEvent('message_start', { message: { content: [], usage: buildUsage(1) } }) +
      formatEvent('content_block_start', { index: 0, content_block: { type: 'text', text: '' } }),
    formatPiece: (text) =>
      formatEvent('content_block_delta', { index: 0, delta: { type: 'text_delta', text } }),
    formatEnd: (output_tokens) =>
      formatEvent('content_block_stop', { index: 0 }) +
      formatEvent('message_delta', {
        delta: { stop_reason: 'max_tokens' },
        usage: { output_tokens },
      }) +
      formatEvent('message_stop'),
  },
};
