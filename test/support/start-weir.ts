/** Starts Weir in the test's process. The other in-process fixtures wrap `startWeir`, and CONTRIBUTING.md lists them. */
import { type Composed, compose } from '../../src/service/compose.ts';
import { freePort } from './free-ports.ts';
import { parseTestSettings } from './settings.ts';

type Environment = Readonly<Record<string, string>>;
type PortSetting = 'PORT' | 'GRPC_PORT' | 'DEBUG_PORT' | 'ADMIN_PORT';
export type TestEnvironment = Environment & Readonly<Record<PortSetting, string>>;

export interface RunningWeir extends Composed {
  /** The settings in effect, including the ports. */
  readonly env: TestEnvironment;
}

const HOST = '127.0.0.1';

/** Adds free loopback ports and the defaults of all tests. `settings` take precedence. */
export async function buildTestEnvironment(settings: Environment): Promise<TestEnvironment> {
  const pickPort = async (name: PortSetting) => settings[name] ?? String(await freePort());
  return {
    HOST,
    GRPC_HOST: HOST,
    DEBUG_HOST: HOST,
    PORT: await pickPort('PORT'),
    GRPC_PORT: await pickPort('GRPC_PORT'),
    DEBUG_PORT: await pickPort('DEBUG_PORT'),
    ADMIN_PORT: await pickPort('ADMIN_PORT'),
    LOG_LEVEL: 'warn',
    // A busy machine must not turn a decision into a timeout or an overload rejection.
    ...('REDIS_URL' in settings && { REDIS_TIMEOUT: '5s' }),
    GRPC_OVERLOAD_CONTROL: 'false',
    ...settings,
  };
}

/** Resolves when Weir serves. The caller must stop `service`. An empty ADMIN_PORT disables the admin API. */
export async function startWeir(settings: Environment): Promise<RunningWeir> {
  const env = await buildTestEnvironment(settings);
  const composed = await compose(parseTestSettings(env));
  try {
    await composed.service.start();
  } catch (error) {
    // Other tests share this process, so a failed start must be cleaned up.
    await composed.service.stop();
    throw error;
  }
  return { ...composed, env };
}
