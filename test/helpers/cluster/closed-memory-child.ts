/**
 * Fills and closes a cluster with the options in the first argument, and prints the bytes of the
 * large buffers that it still references. It needs `--expose-gc`.
 */
import { setImmediate } from 'node:timers/promises';
import { bytes, Cluster } from '../../../lib/index.ts';

const LARGE_BYTES = 256 * 1024;

// `process.memoryUsage()` omits resizable buffers, so they are tracked here.
const buffers: WeakRef<ArrayBufferLike>[] = [];
function tracked<Type extends ArrayBufferConstructor | SharedArrayBufferConstructor>(
  type: Type,
): Type {
  return new Proxy(type, {
    construct(target, parameters): ArrayBufferLike {
      const buffer = Reflect.construct(target, parameters);
      if (buffer.maxByteLength > LARGE_BYTES) buffers.push(new WeakRef(buffer));
      return buffer;
    },
  });
}
globalThis.ArrayBuffer = tracked(ArrayBuffer);
globalThis.SharedArrayBuffer = tracked(SharedArrayBuffer);

async function retainedBytes(): Promise<number> {
  // Ports close, and weak references are cleared, only in later iterations of the event loop.
  for (let round = 0; round < 5; round++) {
    await setImmediate();
    globalThis.gc!();
  }
  const sizes = buffers.map((buffer) => buffer.deref()?.byteLength ?? 0);
  return sizes.reduce((sum, size) => sum + size, process.memoryUsage().arrayBuffers);
}

const references: object[] = [];

async function fillAndClose(): Promise<WeakRef<Cluster>> {
  const options = { requestTimeoutMs: 60_000, ...JSON.parse(process.argv[2]!) };
  const cluster = await Cluster.open(options);
  const map = cluster.map('items', { codec: bytes });
  await map.setMany(
    Array.from({ length: 1000 }, (_, index) => [`k${index}`, new Uint8Array(4000)] as const),
  );
  await cluster.close();
  references.push(cluster, map);
  return new WeakRef(cluster);
}

// The difference excludes the thread's shared buffers, whose sizes depend on the timing of batches.
const closed = await fillAndClose();
const referencedBytes = await retainedBytes();
references.length = 0;
// A pending timer may still reference the cluster.
while (closed.deref() !== undefined) await retainedBytes();
console.log(String(referencedBytes - (await retainedBytes())));
