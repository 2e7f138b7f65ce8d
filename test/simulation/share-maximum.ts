/** Simulates old replicas, whose places in the ledger are nearly all taken. A thousand idle shares would be too slow. */
import type { Ledger } from '../../src/quota/ledger/ledger.ts';
import { MEASURED_COUNT, MEASURED_RATE, type Scenario } from './scenario.ts';

/** Lowers the ledger's maximum of shares per session. The resources that the liveness checks measure always fit. */
export function limitShares(ledger: Ledger, { optionalSharesMax }: Scenario): Ledger {
  if (optionalSharesMax === Infinity) return ledger;
  ledger.canHoldShare = (session, resource) => {
    const held = ledger.getResources(session);
    if (!isOptional(resource) || held.has(resource)) return true;
    return [...held].filter(isOptional).length < optionalSharesMax;
  };
  return ledger;
}

function isOptional(resource: string): boolean {
  return resource !== MEASURED_COUNT && resource !== MEASURED_RATE;
}
