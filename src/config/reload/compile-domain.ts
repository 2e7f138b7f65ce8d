/** Compiles a domain, yielding to the event loop every few milliseconds. */

import { DomainCompiler, type DomainRules } from '../../core/rules/domain-rules.ts';
import { DEFAULT_DOMAIN_SETTINGS } from '../../core/rules/limits-file.ts';
import type { CompileOptions } from '../../core/rules/node-compiler.ts';
import { type DescriptorSlice, decodeSlice } from './descriptor-slice.ts';

/**
 * The compiler yields to the event loop after this time, so it delays a request by at most this long, plus the time to
 * compile one descriptor.
 */
const TURN_MS_MAX = 4;
/**
 * A minor GC is triggered after this many descriptors. V8 then needs only a few milliseconds to promote their rules to
 * the old generation.
 */
const DESCRIPTORS_PER_GC = 500;

export interface CompileDomainOptions extends CompileOptions {
  /**
   * Triggers a minor GC. Otherwise V8 waits until the young generation is full of rules and promotes them all in one
   * long pause.
   */
  readonly runMinorGc?: () => void;
}

export async function compileDomain(
  domain: string,
  slices: AsyncIterable<DescriptorSlice> | Iterable<DescriptorSlice>,
  options: CompileDomainOptions,
): Promise<DomainRules> {
  const compiler = new DomainCompiler(domain, options);
  let settings = DEFAULT_DOMAIN_SETTINGS;
  let compiledCount = 0;
  for await (const slice of slices) {
    settings = slice.domain;
    let turnEnd = performance.now() + TURN_MS_MAX;
    for (const descriptor of decodeSlice(slice)) {
      compiler.add(descriptor);
      compiledCount += 1;
      const isGcDue = compiledCount % DESCRIPTORS_PER_GC === 0;
      if (isGcDue) options.runMinorGc?.();
      if (!isGcDue && performance.now() < turnEnd) continue;
      await new Promise((resolve) => setImmediate(resolve));
      turnEnd = performance.now() + TURN_MS_MAX;
    }
  }
  return compiler.finish(settings);
}
