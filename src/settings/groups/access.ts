/** Builds the access control settings: TLS, client certificates, the admin port and `/json`. */
import type { SettingsContext } from '../context.ts';

const SERVER_TLS_FILES = ['GRPC_SERVER_TLS_CERT', 'GRPC_SERVER_TLS_KEY'] as const;
/** These settings constrain client certificates, so they require a client CA. */
const CLIENT_CERT_CONSTRAINTS = ['GRPC_CLIENT_TLS_SAN', 'GRPC_CLIENT_TLS_CRL'] as const;

export function buildAccessSettings(context: SettingsContext) {
  const { values } = context;
  const files = buildTlsFiles(context);
  return {
    admin: buildAdminSettings(context, values.HTTP_SERVER_USE_TLS ? files : null),
    /** Lowercase names and `*.suffix` patterns. Empty if every host is allowed. */
    debugAllowedHosts: parseAllowedHosts(context),
    grpcTls: values.GRPC_SERVER_USE_TLS ? files : null,
    httpTls: values.HTTP_SERVER_USE_TLS ? files : null,
    json: {
      access: values.JSON_ENDPOINT,
      allowsRefundsAndLimits: values.JSON_REFUNDS_AND_LIMITS,
    },
  } as const;
}

function parseAllowedHosts({ values, problems }: SettingsContext): readonly string[] {
  if (values.DEBUG_ALLOWED_HOSTS === '') return [];
  const names = values.DEBUG_ALLOWED_HOSTS.split(',').map((name) => name.trim().toLowerCase());
  for (const name of names) {
    if (/^(?:\*\.)?[\w-]+(?:\.[\w-]+)*$/.test(name)) continue;
    problems.push(
      `DEBUG_ALLOWED_HOSTS has an invalid host name '${name}': use names without a scheme or port, such as weir or *.example.com`,
    );
  }
  return names;
}

/** On a loopback address, the admin port never uses TLS, because bearer tokens do not cross the network. */
function buildAdminSettings<T>({ values, isSet, problems, notes }: SettingsContext, tls: T) {
  const { ADMIN_HOST: host, ADMIN_PORT: port, ADMIN_TOKEN_FILE: tokenPath } = values;
  if (port === '') {
    for (const name of ['ADMIN_HOST', 'ADMIN_TOKEN_FILE'] as const) {
      if (isSet(name)) notes.push(`${name} has no effect without ADMIN_PORT`);
    }
    return null;
  }
  const isLoopback = /^(?:localhost|127(?:\.\d+){3}|::1)$/.test(host);
  if (tokenPath === '' && !isLoopback) {
    problems.push(
      `ADMIN_TOKEN_FILE must be set, because ADMIN_HOST=${host} accepts remote connections`,
    );
  }
  return { host, port, tokenPath, tls: isLoopback ? null : tls } as const;
}

/**
 * Returns the PEM files that the gRPC and HTTP ports share, or null if neither port uses TLS. With a client CA, every
 * client needs a certificate.
 */
function buildTlsFiles(context: SettingsContext) {
  const { values, isSet, problems, notes } = context;
  const enabledBy = (['GRPC_SERVER_USE_TLS', 'HTTP_SERVER_USE_TLS'] as const).filter(
    (name) => values[name],
  );
  if (enabledBy.length === 0) {
    for (const name of [
      ...SERVER_TLS_FILES,
      'GRPC_CLIENT_TLS_CACERT',
      ...CLIENT_CERT_CONSTRAINTS,
    ] as const) {
      if (isSet(name)) notes.push(`${name} has no effect while GRPC_SERVER_USE_TLS is false`);
    }
    return null;
  }
  for (const name of SERVER_TLS_FILES) {
    if (!isSet(name))
      problems.push(`${name} must be set to a PEM file, because ${enabledBy[0]} is true`);
  }
  checkTlsConstraints(context);
  return {
    certPath: values.GRPC_SERVER_TLS_CERT,
    keyPath: values.GRPC_SERVER_TLS_KEY,
    clientCaPath: values.GRPC_CLIENT_TLS_CACERT === '' ? null : values.GRPC_CLIENT_TLS_CACERT,
    clientCrlPath: values.GRPC_CLIENT_TLS_CRL === '' ? null : values.GRPC_CLIENT_TLS_CRL,
    /** The subject alternative name that clients must have. If '', any certificate from the client CA is accepted. */
    clientSan: values.GRPC_CLIENT_TLS_SAN,
    minVersion: values.GRPC_SERVER_TLS_MIN_VERSION === '1.3' ? 'TLSv1.3' : 'TLSv1.2',
  } as const;
}

function checkTlsConstraints({ values, isSet, problems }: SettingsContext): void {
  for (const name of CLIENT_CERT_CONSTRAINTS) {
    if (!isSet(name) || isSet('GRPC_CLIENT_TLS_CACERT')) continue;
    problems.push(`GRPC_CLIENT_TLS_CACERT must be set to a PEM file, because ${name} is set`);
  }
  if (!values.GRPC_SERVER_USE_TLS || values.GRPC_LISTENER !== 'grpc-js') return;
  // grpc-js ignores these settings, so it would accept revoked certificates or older TLS versions.
  for (const name of ['GRPC_CLIENT_TLS_CRL', 'GRPC_SERVER_TLS_MIN_VERSION'] as const) {
    if (isSet(name))
      problems.push(`${name} requires GRPC_LISTENER=native: grpc-js cannot enforce it`);
  }
}
