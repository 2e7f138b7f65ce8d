/** The client for the CustomerService of the admin API. */
import type { Client } from '@connectrpc/connect';
import type { CustomerService } from '../../gen/weir/admin/v1/customer_pb.ts';
import { type Connection, connectService } from '../admin-client.ts';
import type { Context } from '../command.ts';

/** The most customers that the API returns in one page. */
export const CUSTOMER_PAGE_SIZE = 1000;

/** A commit can take minutes, because the server compares up to a million rows with the active records. */
export const COMMIT_TIMEOUT_MS = 600_000;

export type CustomerClient = Client<typeof CustomerService>;

export async function connectCustomers(
  connection: Connection,
  context: Context,
): Promise<CustomerClient> {
  // Loaded lazily, so that offline commands do not load the generated code.
  const { CustomerService: service } = await import('../../gen/weir/admin/v1/customer_pb.ts');
  return connectService(service, connection, context);
}
