/**
 * Runs the service inside the test process, for tests that start hundreds of services and check only responses. If
 * SERVICE_COMMAND is set, a child process is used instead.
 */
import type { Service as Life } from '../../src/service/service.ts';
import {
  BaseService,
  prepareService,
  type ServiceDirectory,
  type ServiceOptions,
  type ServicePorts,
  startService,
} from './service.ts';
import { startWeir } from './start-weir.ts';

class InProcessService extends BaseService {
  readonly #lifecycle: Life;

  constructor(lifecycle: Life, ports: ServicePorts, directory: ServiceDirectory) {
    super(ports, directory);
    this.#lifecycle = lifecycle;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#lifecycle.stop();
    this.removeDirectory();
  }
}

export async function startInProcessService(options: ServiceOptions): Promise<BaseService> {
  if (process.env['SERVICE_COMMAND'] !== undefined) return startService(options);
  const { ports, home: directory, env } = await prepareService(options);
  try {
    // Like a child process, the service has an admin port only if the test asks for one.
    const { service } = await startWeir({ ADMIN_PORT: '', ...env });
    return new InProcessService(service, ports, directory);
  } catch (error) {
    directory.remove();
    throw error;
  }
}
