/** Settings for access control on the ports. */
import { bool, choice, defineRows, path, text } from '../row.ts';

export const ACCESS_ROWS = defineRows({ group: 'Server', origin: 'weir' }, [
  choice('JSON_ENDPOINT', 'on', ['on', 'loopback', 'off'], {
    doc: "Who can call `/json`: any caller, [local callers](../guides/security.md#local-callers-and-sidecars), or none. Anyone who can call it can [consume any client's quota](../guides/security.md#hardening-checklist).",
  }),
  bool('JSON_REFUNDS_AND_LIMITS', 'true', {
    doc: 'Allows calls to `/json` to refund hits and to supply their own limits.',
  }),
  bool('DEBUG_PROFILES', 'true', {
    doc: 'Serves CPU and memory profiles on the debug port. Each profile is logged and recorded as an audit event.',
  }),
  text('DEBUG_ALLOWED_HOSTS', '', {
    doc: 'Comma-separated [host names that the debug port accepts](../guides/security.md#restrict-host-names-on-the-debug-port), such as `weir,*.svc.cluster.local`. IP addresses and `localhost` are always accepted. If unset, every name is accepted.',
  }),
  bool('GRPC_OVERLOAD_CONTROL', 'true', {
    doc: 'Enables [load shedding](../guides/high-availability.md#load-shedding): under overload, Weir immediately fails the calls that it cannot serve before Envoy times out.',
  }),
  bool('GRPC_REFLECTION', 'false', {
    doc: 'Enables gRPC server reflection, so that `grpcurl` needs no .proto files.',
  }),
  bool('HTTP_SERVER_USE_TLS', 'false', {
    doc: "Enables TLS on the HTTP port, and on the admin port unless `ADMIN_HOST` is a loopback address. Both use the gRPC port's TLS files. Kubernetes probes then need `scheme: HTTPS`.",
  }),
  choice('GRPC_SERVER_TLS_MIN_VERSION', '1.2', ['1.2', '1.3'], {
    doc: 'Minimum TLS version.',
  }),
  path('GRPC_CLIENT_TLS_CRL', '', {
    doc: 'PEM file with certificate revocation lists (CRLs) for client certificates. An expired CRL still applies.',
  }),
]);
