/**
 * Finds harm that a block of `*=VALUE` does. Like an entry of a blocklist, a block is meant to reject requests, so only
 * the loss of the usual traffic shows a mistake. The block of a scraper leaves that traffic alone.
 */
import {
  DAY_MS,
  findStart,
  HOUR_MS,
  JUDGED_MINUTES,
  type LimitHistory,
  MINUTE_MS,
  sumMinutes,
} from '../../core/counting/limit-history.ts';
import { countClients, hashSampledClient } from '../../core/counting/lowest-hashes.ts';
import { parseWideNetwork } from '../../core/rules/networks.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import { type Doubt, findDoubt, SURGE_FACTOR } from './doubts.ts';
import { HARM_RATIO, type LimitFacts, REQUESTS_MIN, type ValueBlock } from './facts.ts';
import { findEpisode, listRates, sumLatest } from './minutes.ts';
import type { ValueBlockVerdict } from './verdict.ts';
import { findUsualRates, REPORTING_MS, USUAL_MINUTES } from './without-change.ts';

const JUDGED_MS: DurationMs = JUDGED_MINUTES * MINUTE_MS;
/** Each replica collects and reports its counts this often. */
const COLLECTION_MS: DurationMs = 5000;
/** Averages of this many minutes give sparse traffic a usual rate above 0. */
const USUAL_PERIOD_MINUTES = 5;
/** One replica's own counts show a loss once so many of its requests are missing. */
const OWN_REQUESTS_MIN = REQUESTS_MIN / 2;
/** A block that has rejected no more than this cannot explain a loss. */
const FEW_REQUESTS = 3;
/** A block must reject requests for this long before the absence of allowed ones means anything. */
const SILENCE_MS: DurationMs = 10_000;
/** What a block rejects within this time is taken for the traffic that the operator meant to reject. */
const EARLY_MS: DurationMs = 3 * MINUTE_MS;
/** Out of 128 bits, like `Network.bits`: a /16 of IPv4 addresses, and a /32 of IPv6 addresses. */
const WIDE_BITS_MAX = { ipv4: 112, ipv6: 32 };
/** The problem names no more blocks than this. */
const SUSPECTS_MAX = 5;

/** Estimates of the fleet's requests since a block, or in the judged minutes. */
interface Measurement {
  readonly minutes: number;
  /** The most and the fewest requests that the limit can have allowed. They differ while replicas are still reporting. */
  readonly allowed: number;
  readonly allowedMin: number;
  /** By the block. */
  readonly rejected: number;
  /** Chance explains a difference of fewer requests than this. */
  readonly requestsMin: number;
}

interface Finding {
  readonly block: ValueBlock;
  /** Allowed requests per minute. */
  readonly usual: number;
  readonly doubt: Doubt | undefined;
}

export function judgeValueBlocks(facts: LimitFacts, now: WallMs): ValueBlockVerdict | null {
  const { history, version, limit, hasPlans, overrideBlocks } = facts;
  if (overrideBlocks === undefined || (limit.capacity === 0 && !hasPlans)) return null;
  const { allowed, deliberate } = sumLatest(history, version, now + MINUTE_MS);
  const ratio = deliberate / (allowed + deliberate);
  // Half of the threshold keeps the verdict steady.
  if (!(ratio > HARM_RATIO / 2)) return null;

  const held = holdFindings(history, overrideBlocks.blocks, now);
  const found = dropLatecomers(
    overrideBlocks.blocks.flatMap((block) => judgeBlock(facts, block, now) ?? []),
  );
  const isNew = ({ block }: Finding): boolean => held.every((other) => other.block !== block);
  // A block with only a ticket is not to blame if the loss grows after another block.
  const pages = [held, found.filter(isNew), found].map((findings) => findings.filter(isPage));
  const findings = [...pages, held, found].find(({ length }) => length > 0) ?? [];
  const [first] = findings;
  if (first === undefined) return null;

  const { doubt, usual: usualAllowed } = first;
  const suspects = listSuspects(findings, overrideBlocks.blocks);
  const verdict = { cause: 'valueBlock', ratio, doubt, suspects } as const;
  // A verdict from a few seconds of traffic is not held, and neither is a ticket for a loss that is not known.
  const isUnknown = doubt !== undefined && isHistoryShort(history, first.block);
  if (isUnknown || (isNew(first) && findWholeMinutes(first.block, now) === null)) return verdict;
  const blocks = { hashes: suspects.map(hashBlock), usualAllowed };
  const episode = { startMs: first.block.setMs, seenMs: now, blocks, ...(doubt && { doubt }) };
  return { ...verdict, episode };
}

/** Adds what must be remembered about the block after the history has forgotten these minutes. */
export function reviewBlock(history: LimitHistory, block: ValueBlock, now: WallMs): ValueBlock {
  const isHarmless = block.isHarmless || sparesUsualTraffic(history, block, now);
  if (now - block.setMs > EARLY_MS) return { ...block, isHarmless };
  const { minutes, rejected } = measure(history, block, now);
  return { ...block, isHarmless, earlyRate: minutes > 0 ? rejected / minutes : 0 };
}

/** Whether the limit is known to have allowed its usual requests beside the block. */
function sparesUsualTraffic(history: LimitHistory, block: ValueBlock, now: WallMs): boolean {
  const { minutes, allowedMin, requestsMin } = measure(history, block, now);
  const expected = findUsual(history, block.setMs) * minutes;
  return expected >= requestsMin && allowedMin >= (1 - HARM_RATIO) * expected;
}

function isPage({ doubt }: Finding): boolean {
  return doubt === undefined;
}

/** Blocks that were set together cannot be told apart, even if only one has rejected enough requests for a finding. */
function listSuspects(findings: readonly Finding[], blocks: readonly ValueBlock[]): ValueBlock[] {
  const isSuspect = (other: ValueBlock): boolean =>
    findings.some(({ block }) => {
      const isTogether = Math.abs(block.setMs - other.setMs) <= SILENCE_MS;
      return block === other || (isTogether && other.rejected > FEW_REQUESTS);
    });
  return blocks
    .filter(isSuspect)
    .sort((a, b) => b.setMs - a.setMs || (a.value < b.value ? -1 : 1))
    .slice(0, SUSPECTS_MAX);
}

/** If the limit has allowed nothing since one block, later blocks are not the cause. */
function dropLatecomers(findings: readonly Finding[]): Finding[] {
  const totals = findings.filter(({ block }) => block.allowed === 0);
  const silentMs = Math.min(...totals.map(({ block }) => block.countedMs + SILENCE_MS));
  return findings.filter(({ block }) => block.setMs <= silentMs);
}

/** A loss lasts although the history forgets the minutes before it: until a suspect ends, or the usual traffic is back. */
function holdFindings(
  history: LimitHistory,
  blocks: readonly ValueBlock[],
  now: WallMs,
): Finding[] {
  const episode = findEpisode(history, now);
  if (episode?.blocks === undefined) return [];
  const { hashes, usualAllowed: usual } = episode.blocks;
  const suspects = blocks.filter((block) => hashes.includes(hashBlock(block)));
  if (suspects.length < hashes.length) return [];
  const endMs = findStart(now - REPORTING_MS, MINUTE_MS);
  const { allowed } = sumMinutes(history, endMs - MINUTE_MS, endMs);
  const isAfterBlock = endMs - MINUTE_MS >= episode.startMs;
  if (isAfterBlock && allowed > (1 - HARM_RATIO / 2) * usual) return [];
  return suspects.map((block) => ({ block, usual, doubt: episode.doubt as Doubt | undefined }));
}

function judgeBlock(facts: LimitFacts, block: ValueBlock, now: WallMs): Finding | null {
  const { history, overrideBlocks } = facts;
  const measured = measure(history, block, now);
  const { minutes, allowed, rejected, requestsMin } = measured;
  if (!(minutes > 0 && rejected >= requestsMin)) return null;
  const isLate = rejectsLaterTraffic(block, measured, now);
  if (block.isHarmless && !isLate) return null;
  const usual = isLate
    ? (allowed + rejected) / minutes
    : findReference(history, block, measured, now);
  const lost = Math.min(rejected, usual * minutes - allowed);
  const allowsNothing = allowed === 0 && showsSilence(history, block, now);
  const lostRatio = allowsNothing ? 1 : lost / (usual * minutes);
  if (!allowsNothing && (lost < requestsMin || lostRatio <= HARM_RATIO)) return null;

  const blocked = new Set(block.blockedClients.map(([hash]) => hash));
  const { domainHistory } = overrideBlocks ?? {};
  const domainUsual = domainHistory ? findUsual(domainHistory, block.setMs) : Number.NaN;
  const evidence = {
    isWide: isWide(block),
    isHistoryShort: isHistoryShort(history, block),
    allowsNothing,
    isLate: isLate && !allowsNothing,
    lostRatio,
    domainRatio: (usual || rejected / minutes) / domainUsual,
    yesterdayRatio: allowed / minutes / findRateYesterday(history, now),
    clients: countClients(block.clients),
    blockedClients: countClients(block.clients, ([hash]) => blocked.has(hash)),
  };
  // Such a page rests on the silence alone, so any allowed request ends it.
  const isUsualUnknown = evidence.isHistoryShort && !evidence.isWide;
  return { block, usual: isUsualUnknown ? 0 : usual, doubt: findDoubt('valueBlock', evidence) };
}

/** A wide block that is set at night takes no usual traffic until the morning, when it rejects far more than at first. */
function rejectsLaterTraffic(
  block: ValueBlock,
  { minutes, allowed, rejected }: Measurement,
  now: WallMs,
): boolean {
  // A replica that has just started has seen too few of the blocked clients.
  if (now - block.fromMs <= JUDGED_MS || block.rejected < REQUESTS_MIN) return false;
  const hasGrown = rejected / minutes > SURGE_FACTOR * block.earlyRate;
  return rejected > allowed && hasGrown && isWide(block);
}

/** Returns the requests per minute that the limit should allow. Long after a block, traffic falls for other reasons. */
function findReference(
  history: LimitHistory,
  block: ValueBlock,
  { minutes, allowed, rejected }: Measurement,
  now: WallMs,
): number {
  if (now - block.fromMs > JUDGED_MS) return 0;
  if (isHistoryShort(history, block)) return (allowed + rejected) / minutes;
  if (now - block.setMs <= JUDGED_MS) return findUsual(history, block.setMs);
  // Another suspect of the same loss has just ended.
  const { blocks } = findEpisode(history, now) ?? {};
  return blocks?.hashes.includes(hashBlock(block)) ? blocks.usualAllowed : 0;
}

/** Whether it is harm that the limit allows nothing, although its usual requests do not show a loss. */
function showsSilence(history: LimitHistory, block: ValueBlock, now: WallMs): boolean {
  if (block.seenMs - block.countedMs < SILENCE_MS) return false;
  if (isWide(block)) return true;
  const isOld = now - block.setMs > JUDGED_MS;
  return isOld ? findRateYesterday(history, now) > 0 : isHistoryShort(history, block);
}

/** Returns the judged minutes that the fleet has reported since the block, or null if there are none yet. */
function findWholeMinutes({ fromMs }: ValueBlock, now: WallMs): readonly [WallMs, WallMs] | null {
  const endMs = findStart(now - REPORTING_MS, MINUTE_MS);
  const startMs = Math.max(findStart(fromMs, MINUTE_MS) + MINUTE_MS, endMs - JUDGED_MS);
  return startMs < endMs ? [startMs, endMs] : null;
}

/** Until the fleet has reported a whole minute with the block's rejections, this replica's own counts stand for it. */
function measure(history: LimitHistory, block: ValueBlock, now: WallMs): Measurement {
  const whole = findWholeMinutes(block, now);
  const reported = whole && sumMinutes(history, ...whole);
  if (whole && reported && reported.deliberate > 0) {
    const minutes = (whole[1] - whole[0]) / MINUTE_MS;
    const rejected = (reported.deliberate * block.rejected) / block.deliberate;
    const { allowed } = reported;
    return { minutes, allowed, allowedMin: allowed, rejected, requestsMin: REQUESTS_MIN };
  }
  const firstMs = findStart(block.fromMs, MINUTE_MS);
  const { deliberate } = sumMinutes(history, firstMs);
  const scale = Math.max(1, deliberate / (block.deliberateBefore + block.deliberate));
  const elapsedMs = now - block.countedMs;
  // The other replicas' counts can be a collection behind, and this replica's first collection began before `countedMs`.
  const lagFactor = elapsedMs / Math.max(elapsedMs - COLLECTION_MS, elapsedMs / 4);
  const allowed = block.allowed * scale;
  return {
    minutes: elapsedMs / MINUTE_MS,
    allowed: Math.max(allowed * lagFactor, sumMinutes(history, firstMs + MINUTE_MS).allowed),
    allowedMin: (allowed * elapsedMs) / (elapsedMs + COLLECTION_MS),
    rejected: block.rejected * scale,
    requestsMin: Math.max(REQUESTS_MIN, OWN_REQUESTS_MIN * scale),
  };
}

/** Returns the allowed requests per minute before `atMs`, or 0 if no whole minute is known. */
function findUsual(history: LimitHistory, atMs: WallMs): number {
  const endMs = findStart(atMs, MINUTE_MS);
  const fromMs = Math.max(history.sinceMs, endMs - USUAL_MINUTES * MINUTE_MS);
  return findUsualRates(listRates(history, fromMs, endMs), USUAL_PERIOD_MINUTES).allowed;
}

/** Returns the requests per minute of this hour yesterday, or NaN if the history began later. */
function findRateYesterday({ sinceMs, hours }: LimitHistory, now: WallMs): number {
  const hourMs = findStart(now - DAY_MS, HOUR_MS);
  if (sinceMs > hourMs) return Number.NaN;
  const rows = hours.filter(({ startMs }) => startMs === hourMs);
  return (rows.reduce((sum, { requests }) => sum + requests, 0) * MINUTE_MS) / HOUR_MS;
}

function isHistoryShort({ sinceMs }: LimitHistory, { setMs }: ValueBlock): boolean {
  return setMs - sinceMs < JUDGED_MS;
}

function isWide({ value }: ValueBlock): boolean {
  const bitsMax =
    value.includes(':') && !value.includes('.') ? WIDE_BITS_MAX.ipv6 : WIDE_BITS_MAX.ipv4;
  return (parseWideNetwork(value)?.bits ?? Infinity) <= bitsMax;
}

function hashBlock({ value }: ValueBlock): number {
  return hashSampledClient(value);
}
