/** Handles the requests in parse-protocol.ts: validates the limits, and then returns their descriptors in batches. */
import { DEFAULT_DOMAIN_SETTINGS, type DescriptorConfig } from '../../core/rules/limits-file.ts';
import { CheckedLimits, toSharedBytes } from '../check-limits.ts';
import { readLimitsDirectory } from '../files/limits-directory.ts';
import { mergeDomainSettings } from '../parsed-limits.ts';
import type { XdsLimits } from '../xds-limits.ts';
import { encodeSlice } from './descriptor-slice.ts';
import {
  type LimitsJob,
  type ParseJob,
  type ParseReply,
  type ParseRequest,
  SLICE_DESCRIPTORS_MAX,
} from './parse-protocol.ts';

export class LimitsParser {
  #checkedLimits: CheckedLimits | XdsLimits | null = null;
  #descriptorLists: (readonly DescriptorConfig[])[] = [];
  #nextDescriptorIndex = 0;
  #domainSettings = DEFAULT_DOMAIN_SETTINGS;

  async handle(request: ParseRequest): Promise<ParseReply> {
    if (request.kind === 'check') return this.#check(request.job);
    if (request.kind === 'text') {
      return {
        kind: 'text',
        text: toSharedBytes(this.#checkedLimits?.getText(request.file) ?? ''),
      };
    }
    if (request.kind === 'open') {
      this.#open(request.files);
    }
    return this.#nextSlice();
  }

  #open(files: readonly string[]): void {
    const parsed = files.flatMap((file) => this.#checkedLimits?.parse(file) ?? []);
    this.#descriptorLists = parsed.map(({ config }) => config?.descriptors ?? []);
    this.#domainSettings = mergeDomainSettings(parsed);
    this.#nextDescriptorIndex = 0;
  }

  #check({ source, merge, known, calendarUnits }: ParseJob): ParseReply | Promise<ParseReply> {
    this.#checkedLimits = null;
    this.#descriptorLists = [];
    if (source.kind === 'xds') return this.#checkXds(source, merge);
    const { files, problem } = readLimitsDirectory(source.directory);
    this.#checkedLimits = new CheckedLimits(files, merge, known, calendarUnits);
    const textLength = files.reduce(
      (sum, file) => sum + ('text' in file ? file.text.length : 0),
      0,
    );
    return {
      kind: 'checked',
      outcomes: this.#checkedLimits.outcomes,
      problem,
      textLength,
      xds: null,
    };
  }

  async #checkXds(job: Extract<LimitsJob, { kind: 'xds' }>, merge: boolean): Promise<ParseReply> {
    // Imported lazily: the protobuf code doubles the thread's start time, and limits files don't need it.
    const { XdsLimits, readResponseIdentity } = await import('../xds-limits.ts');
    const { length: textLength } = job.encodedResponse;
    const identity = readResponseIdentity(job.encodedResponse);
    if (identity.contentHash === job.activeHash) {
      const unchanged = { ...identity, snapshot: null, missingDomainCount: 0 };
      return { kind: 'checked', outcomes: [], problem: null, textLength, xds: unchanged };
    }
    const limits = new XdsLimits(job, merge);
    this.#checkedLimits = limits;
    const { outcomes, snapshot, missingDomainCount } = limits;
    const result = { ...identity, snapshot, missingDomainCount };
    return { kind: 'checked', outcomes, problem: null, textLength, xds: result };
  }

  #nextSlice(): ParseReply {
    while (
      this.#descriptorLists.length > 1 &&
      this.#nextDescriptorIndex >= (this.#descriptorLists[0] as readonly DescriptorConfig[]).length
    ) {
      this.#descriptorLists.shift();
      this.#nextDescriptorIndex = 0;
    }
    const list = this.#descriptorLists[0] ?? [];
    const descriptors = list.slice(
      this.#nextDescriptorIndex,
      this.#nextDescriptorIndex + SLICE_DESCRIPTORS_MAX,
    );
    this.#nextDescriptorIndex += descriptors.length;
    const isLast = this.#descriptorLists.length <= 1 && this.#nextDescriptorIndex >= list.length;
    return { kind: 'slice', slice: encodeSlice(descriptors, this.#domainSettings), isLast };
  }
}
