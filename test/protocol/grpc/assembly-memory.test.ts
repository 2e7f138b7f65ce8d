import { describe, expect, it } from 'vitest';
import { AssemblyMemory, ConnectionAssembly } from '../../../src/protocol/grpc/assembly-memory.ts';
import { GrpcService } from '../../../src/protocol/grpc/grpc-service.ts';

function createMemory(assemblyBytesMax: number, assemblyTotalBytesMax: number): AssemblyMemory {
  const { counters } = new GrpcService({
    methods: { unary: new Map(), serverStreaming: new Map() },
    receiveBytesMax: 0,
    sendBytesMax: 0,
    assemblyBytesMax,
    assemblyTotalBytesMax,
    gunzip: (bytes) => bytes,
    log: () => {},
  });
  return new AssemblyMemory({ assemblyBytesMax, assemblyTotalBytesMax }, counters);
}

/** Creates connections that release all their memory when evicted, as real ones do. */
function createConnections(memory: AssemblyMemory, count: number): ConnectionAssembly[] {
  return Array.from({ length: count }, () => {
    const assembly: ConnectionAssembly = new ConnectionAssembly(memory, () => {
      assembly.release(assembly.bytes);
    });
    return assembly;
  });
}

describe('memory for incomplete messages', () => {
  it.each([
    [99, true],
    [100, true],
    [101, false],
  ])('reserving %d bytes with a connection limit of 100 returns %s', (bytes, isGranted) => {
    const memory = createMemory(100, 1000);
    const [connection] = createConnections(memory, 1);
    expect(connection?.tryReserve(bytes)).toBe(isGranted);
    expect(memory.counters.assembliesRejected).toBe(isGranted ? 0 : 1);
    expect(memory.bytes).toBe(isGranted ? bytes : 0);
  });

  it('is denied to the largest holder when it runs out', () => {
    const memory = createMemory(1000, 100);
    const [greedy, small] = createConnections(memory, 2);
    expect(greedy?.tryReserve(80)).toBe(true);
    expect(small?.tryReserve(20)).toBe(true);
    expect(greedy?.tryReserve(1)).toBe(false);
    expect([greedy?.bytes, small?.bytes]).toEqual([80, 20]);
    expect(memory.counters).toMatchObject({ assembliesRejected: 1, assembliesEvicted: 0 });
  });

  it('is taken from the largest holder for a smaller one', () => {
    const memory = createMemory(1000, 100);
    const [large, larger, small] = createConnections(memory, 3);
    expect([large?.tryReserve(45), larger?.tryReserve(55), small?.tryReserve(20)]).toEqual([
      true,
      true,
      true,
    ]);
    expect([large?.bytes, larger?.bytes, small?.bytes]).toEqual([45, 0, 20]);
    expect(memory.counters).toMatchObject({ assembliesRejected: 0, assembliesEvicted: 1 });
  });

  it('is never taken from a connection that holds the same amount', () => {
    const memory = createMemory(1000, 100);
    const [first, second, third] = createConnections(memory, 3);
    expect([first?.tryReserve(50), second?.tryReserve(50), third?.tryReserve(50)]).toEqual([
      true,
      true,
      false,
    ]);
    expect(third?.tryReserve(40)).toBe(true);
    expect(memory.bytes).toBe(90);
    expect(memory.holders.size).toBe(2);
  });

  it('stops tracking a connection that has released everything', () => {
    const memory = createMemory(1000, 100);
    const [first] = createConnections(memory, 1);
    first?.tryReserve(10);
    first?.release(4);
    first?.release(6);
    first?.release(0);
    expect([memory.bytes, memory.holders.size]).toEqual([0, 0]);
  });
});
