/** The permission and the request size limit of each admin API method. */
import { AdminService } from '../../gen/weir/admin/v1/admin_pb.ts';
import { CustomerService } from '../../gen/weir/admin/v1/customer_pb.ts';
import { LockoutService } from '../../gen/weir/admin/v1/lockout_pb.ts';
import { RejectionService } from '../../gen/weir/admin/v1/rejection_pb.ts';
import { RuleService } from '../../gen/weir/admin/v1/rule_pb.ts';
import { TrafficService } from '../../gen/weir/admin/v1/traffic_pb.ts';
import { UsageService } from '../../gen/weir/admin/v1/usage_pb.ts';
import type { AdminCaller } from './admin-tokens.ts';

export interface MethodPolicy {
  /** The role that a caller needs. `change` includes `read`. */
  readonly role: AdminCaller['role'];
  readonly bodyBytesMax: number;
  /**
   * True if the method itself enforces a token's `domains=` restriction. Otherwise a restricted token must name a
   * domain in each request (see domain-access.ts).
   */
  readonly checksDomains?: boolean;
}

/** Large enough for a descriptor built from request headers, which Envoy limits to 60 KiB by default. */
const BODY_BYTES_MAX = 131_072;
/** Large enough for 1,000 customer limits with the longest descriptors. */
export const BULK_BODY_BYTES_MAX = 4_194_304;

const READ: MethodPolicy = { role: 'read', bodyBytesMax: BODY_BYTES_MAX };
const CHANGE: MethodPolicy = { role: 'change', bodyBytesMax: BODY_BYTES_MAX };
const READ_OWN_DOMAINS: MethodPolicy = { ...READ, checksDomains: true };
/** These requests have no `domain` field. The method checks the domain that the import's ID contains. */
const CONTINUE_IMPORT: MethodPolicy = { ...CHANGE, checksDomains: true };

/** Method names are unique across the services. */
export const ADMIN_SERVICES = [
  AdminService,
  CustomerService,
  UsageService,
  LockoutService,
  RuleService,
  RejectionService,
  TrafficService,
] as const;

type MethodNames<Service> = Service extends { method: infer Methods } ? keyof Methods : never;
export type MethodName = MethodNames<(typeof ADMIN_SERVICES)[number]>;

export const METHOD_POLICIES: Readonly<Record<MethodName, MethodPolicy>> = {
  listOverrides: READ_OWN_DOMAINS,
  setOverride: CHANGE,
  clearOverrides: CHANGE,
  listLimits: READ_OWN_DOMAINS,
  getCounters: READ,
  creditCounters: CHANGE,
  getStatus: READ_OWN_DOMAINS,
  getTop: READ_OWN_DOMAINS,
  tail: READ_OWN_DOMAINS,
  getCaller: READ_OWN_DOMAINS,
  getCustomer: READ,
  updateCustomer: CHANGE,
  deleteCustomer: CHANGE,
  listCustomers: READ_OWN_DOMAINS,
  getCustomerSummary: READ,
  beginImport: CHANGE,
  addImportRows: { ...CONTINUE_IMPORT, bodyBytesMax: BULK_BODY_BYTES_MAX },
  commitImport: CONTINUE_IMPORT,
  abortImport: CONTINUE_IMPORT,
  undoImport: CHANGE,
  listHistory: READ_OWN_DOMAINS,
  listUsage: READ,
  listLockouts: READ,
  liftLockouts: CHANGE,
  listRules: READ,
  findDescriptors: READ,
  listRejections: READ_OWN_DOMAINS,
  tailRequests: READ_OWN_DOMAINS,
  getTrafficHistory: READ,
  // Like `getStatus`, it shows the total request rates to every caller.
  getRequestHistory: READ_OWN_DOMAINS,
};
