import { readFileSync } from 'node:fs';
import { getStringFromEnv } from '@opentelemetry/core';
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-proto';

/**
 * Connects directly to the collector. OpenTelemetry's own agent would send spans and their credentials to `HTTP_PROXY`,
 * even for `localhost`. Options replace that agent entirely, so they must include the TLS files.
 */
export function createHttpExporter(): OTLPTraceExporter {
  return new OTLPTraceExporter({
    httpAgentOptions: {
      keepAlive: true,
      proxyEnv: undefined,
      ca: readTlsFile('CERTIFICATE'),
      cert: readTlsFile('CLIENT_CERTIFICATE'),
      key: readTlsFile('CLIENT_KEY'),
    },
  });
}

function readTlsFile(name: string): Buffer | undefined {
  const path =
    getStringFromEnv(`OTEL_EXPORTER_OTLP_TRACES_${name}`) ??
    getStringFromEnv(`OTEL_EXPORTER_OTLP_${name}`);
  try {
    return path === undefined ? undefined : readFileSync(path);
  } catch {
    // OpenTelemetry reads the file too, and logs the failure.
    return undefined;
  }
}
