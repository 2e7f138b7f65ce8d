/** The usage that compatible servers were recorded to send, with the names or the meanings of two providers. */
interface MixedUsage {
  readonly server: string;
  readonly events: readonly object[];
  readonly expected: Readonly<Record<'uncached' | 'cache_read' | 'cache_write' | 'output', number>>;
}

const KIMI_START = {
  input_tokens: 173_306,
  cache_read_input_tokens: 0,
  prompt_tokens: 173_306,
  cached_tokens: 0,
};
const KIMI_END = {
  input_tokens: 250,
  cache_read_input_tokens: 173_056,
  output_tokens: 166,
  prompt_tokens: 173_306,
  completion_tokens: 166,
  cached_tokens: 173_056,
};
const KIMI_TOKENS = { uncached: 250, cache_read: 173_056, cache_write: 0, output: 166 };

export const MIXED_USAGES: readonly MixedUsage[] = [
  {
    server: "Moonshot's Messages API",
    events: [{ message: { usage: KIMI_START } }, { usage: { ...KIMI_END, total_tokens: 173_472 } }],
    expected: KIMI_TOKENS,
  },
  {
    server: "Alibaba Cloud's Messages API, whose first input count includes the cache",
    events: [
      { message: { usage: { input_tokens: 8834, output_tokens: 0 } } },
      { usage: { input_tokens: 18, output_tokens: 426, cache_read_input_tokens: 8831 } },
    ],
    expected: { uncached: 18, cache_read: 8831, cache_write: 0, output: 426 },
  },
  {
    server: "MiniMax's Messages API",
    events: [
      { message: { usage: { input_tokens: 0, output_tokens: 0 } } },
      { usage: { cache_read_input_tokens: 8990, input_tokens: 1, output_tokens: 2 } },
    ],
    expected: { uncached: 1, cache_read: 8990, cache_write: 0, output: 2 },
  },
  {
    server: 'the New API gateway',
    events: [
      {
        usage: {
          prompt_tokens: 20_377,
          completion_tokens: 4,
          total_tokens: 20_381,
          prompt_tokens_details: { cached_tokens: 0, cache_write_tokens: 20_373 },
          input_tokens: 20_377,
          output_tokens: 0,
        },
      },
    ],
    expected: { uncached: 4, cache_read: 0, cache_write: 20_373, output: 4 },
  },
  {
    server: 'LiteLLM of 2024, whose total omits the cache',
    events: [
      {
        usage: {
          completion_tokens: 7,
          prompt_tokens: 194,
          total_tokens: 201,
          cache_creation_input_tokens: 9474,
        },
      },
    ],
    expected: { uncached: 194, cache_read: 0, cache_write: 9474, output: 7 },
  },
  {
    server: 'Bedrock, which sends each cache count under two names',
    events: [
      {
        usage: {
          cacheReadInputTokenCount: 2074,
          cacheReadInputTokens: 2074,
          cacheWriteInputTokenCount: 297,
          cacheWriteInputTokens: 297,
          inputTokens: 3,
          outputTokens: 61,
          totalTokens: 2435,
        },
      },
    ],
    expected: { uncached: 3, cache_read: 2074, cache_write: 297, output: 61 },
  },
  // The remaining cases vary the recordings.
  ...[
    { input_tokens: 0, cache_read_input_tokens: 3000, output_tokens: 40 },
    { cache_read_input_tokens: 3000, input_tokens: 0, output_tokens: 40 },
  ].map((usage) => ({
    server: `a fully cached prompt, whose last event starts with ${Object.keys(usage)[0]}`,
    events: [{ message: { usage: { input_tokens: 3000, output_tokens: 0 } } }, { usage }],
    expected: { uncached: 0, cache_read: 3000, cache_write: 0, output: 40 },
  })),
  {
    server: 'a last event with only zeros',
    events: [
      { message: { usage: { input_tokens: 3000, output_tokens: 0 } } },
      { usage: { input_tokens: 18, cache_read_input_tokens: 2982, output_tokens: 40 } },
      { usage: { input_tokens: 0, cache_read_input_tokens: 0, output_tokens: 0 } },
    ],
    expected: { uncached: 18, cache_read: 2982, cache_write: 0, output: 40 },
  },
  {
    server: 'an input count of 0 beside a repeated cache count',
    events: [
      { message: { usage: { input_tokens: 18, cache_read_input_tokens: 2982 } } },
      { usage: { input_tokens: 0, cache_read_input_tokens: 2982, output_tokens: 40 } },
    ],
    expected: { uncached: 18, cache_read: 2982, cache_write: 0, output: 40 },
  },
  {
    server: "Moonshot's names without a total",
    events: [{ usage: KIMI_END }],
    expected: KIMI_TOKENS,
  },
  {
    server: "Nova's names",
    events: [
      {
        usage: {
          inputTokens: 100,
          outputTokens: 200,
          totalTokens: 10_300,
          cacheReadInputTokenCount: 10_000,
        },
      },
    ],
    expected: { uncached: 100, cache_read: 10_000, cache_write: 0, output: 200 },
  },
  {
    server: 'a prompt count without the cache, and a total with it',
    events: [
      {
        usage: {
          prompt_tokens: 90,
          completion_tokens: 5,
          total_tokens: 105,
          cache_read_input_tokens: 10,
        },
      },
    ],
    expected: { uncached: 90, cache_read: 10, cache_write: 0, output: 5 },
  },
];
