/**
 * Runs the service inside the test process, for tests that start hundreds of services and check only responses. If
 * SERVICE_COMMAND is set, a child process is used instead.
 */
import { compose } from '../../src/service/compose.ts';
import type { Service as Life } from '../../src/service/service.ts';
import { readSettings } from '../../src/settings/read-settings.ts';
import {
  BaseService,
  prepareService,
  type ServiceDirectory,
  type ServiceOptions,
  type ServicePorts,
  startService,
} from './service.ts';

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
  const result = readSettings(env);
  if ('problems' in result) throw new Error(result.problems.join('\n'));
  const { service } = await compose(result.settings);
  const inProcess = new InProcessService(service, ports, directory);
  try {
    await service.start();
  } catch (error) {
    // Other tests share this process, so a failed start must be cleaned up.
    await inProcess[Symbol.asyncDispose]();
    throw error;
  }
  return inProcess;
}
