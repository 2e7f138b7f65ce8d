/** The state that all views share. */
import { createContext, type JSX } from 'preact';
import { useContext } from 'preact/hooks';
import { formatDescriptor, parseDescriptor } from '../core/rules/parse-descriptor.ts';
import type { GetCallerResponse } from '../gen/weir/admin/v1/admin_pb.ts';

export interface ChangeResult {
  readonly title: string;
  readonly lines: readonly string[];
  /** The change has a warning, or leaves a client rejected. */
  readonly isWarning?: boolean;
  /** A button for the step that the result advises. */
  readonly action?: JSX.Element | null;
}

export interface Session {
  readonly caller: GetCallerResponse;
  readonly canChange: boolean;
  readonly isPollingPaused: boolean;
  /** Counts the operator's changes. Every view reloads when this number increases. */
  readonly revision: number;
  /** Null closes the dialog. */
  readonly showDialog: (dialog: JSX.Element | null) => void;
  /** Shows the result of a completed change, and reloads every view. */
  readonly showChangeResult: (result: ChangeResult) => void;
}

export const SessionContext = createContext<Session | null>(null);

export function useSession(): Session {
  return useContext(SessionContext) as Session;
}

/** Returns the customer to whom a descriptor belongs through `customer_key`, or else the descriptor itself. */
export function useCustomerDescriptor(domain: string, descriptor: string): string {
  const customerKey = useSession().caller.customerKeys[domain];
  const entry = parseDescriptor(descriptor)?.entries.find(({ key }) => key === customerKey);
  return entry === undefined ? descriptor : formatDescriptor([entry]);
}
