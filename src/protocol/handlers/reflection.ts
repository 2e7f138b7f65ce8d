/**
 * gRPC server reflection (GRPC_REFLECTION). It lets tools such as grpcurl discover services and messages without .proto
 * files.
 */
import {
  create,
  createRegistry,
  type DescFile,
  fromBinary,
  type MessageInitShape,
  toBinary,
} from '@bufbuild/protobuf';
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt';
import { file_envoy_service_ratelimit_v3_rls as rateLimitFile } from '../../gen/envoy/service/ratelimit/v3/rls_pb.ts';
import { file_grpc_health_v1_health as healthFile } from '../../gen/grpc/health/v1/health_pb.ts';
import {
  file_grpc_reflection_v1_reflection as reflectionFile,
  type ServerReflectionRequest,
  ServerReflectionRequestSchema,
  ServerReflectionResponseSchema,
} from '../../gen/grpc/reflection/v1/reflection_pb.ts';
import { type BidiHandler, GrpcStatus } from '../rpc-server.ts';
import { createMalformedError } from './grpc-errors.ts';

/** Both versions use the same messages. Older tools only support v1alpha. */
export const REFLECTION_METHODS = ['v1', 'v1alpha'].map(
  (version) => `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`,
);

const FILES: readonly DescFile[] = [rateLimitFile, healthFile, reflectionFile];
const SERVICES = FILES.flatMap((file) => file.services.map(({ typeName: name }) => ({ name })));
const ALL_FILES = new Map(FILES.flatMap(listWithImports).map((file) => [file.proto.name, file]));
const registry = createRegistry(...ALL_FILES.values());

export const handleReflection: BidiHandler = (bytes, call) => {
  let request: ServerReflectionRequest;
  try {
    request = fromBinary(ServerReflectionRequestSchema, bytes);
  } catch (error) {
    const { status, text } = createMalformedError(
      'ServerReflectionRequest',
      (error as Error).message,
    );
    call.end(status, text);
    return;
  }
  const response = create(ServerReflectionResponseSchema, {
    validHost: request.host,
    originalRequest: request,
    messageResponse: buildResponse(request),
  });
  call.send(toBinary(ServerReflectionResponseSchema, response));
};

type MessageResponse = NonNullable<
  MessageInitShape<typeof ServerReflectionResponseSchema>['messageResponse']
>;

function buildResponse({ messageRequest: query }: ServerReflectionRequest): MessageResponse {
  switch (query.case) {
    case 'listServices':
      return { case: 'listServicesResponse', value: { service: SERVICES } };
    case 'fileByFilename':
      return buildFileResponse(ALL_FILES.get(query.value), `file ${query.value}`);
    case 'fileContainingSymbol':
      return buildFileResponse(findFileBySymbol(query.value), `symbol ${query.value}`);
    default:
      return buildNotFound('extension');
  }
}

/** Finds the file that declares a service, message, method or field. */
function findFileBySymbol(symbol: string): DescFile | undefined {
  const parent = symbol.slice(0, Math.max(0, symbol.lastIndexOf('.')));
  return (registry.get(symbol) ?? registry.get(parent))?.file;
}

function buildFileResponse(file: DescFile | undefined, subject: string): MessageResponse {
  if (file === undefined) return buildNotFound(subject);
  const fileDescriptorProto = listWithImports(file).map(({ proto }) =>
    toBinary(FileDescriptorProtoSchema, proto),
  );
  return { case: 'fileDescriptorResponse', value: { fileDescriptorProto } };
}

function buildNotFound(subject: string): MessageResponse {
  const value = { errorCode: GrpcStatus.NOT_FOUND, errorMessage: `${subject} not found` };
  return { case: 'errorResponse', value };
}

/** Returns the file, followed by its transitive imports without duplicates. */
function listWithImports(file: DescFile): readonly DescFile[] {
  return [...new Set([file, ...file.dependencies.flatMap(listWithImports)])];
}
