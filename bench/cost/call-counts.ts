/**
 * Counts the calls of Node.js functions that cause a system call or wake another thread. The counts
 * cover all threads of a process, because this module is also preloaded in each worker thread.
 * Calls from native code, such as SQLite's own reads and writes, are not counted.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import { MessagePort } from 'node:worker_threads';
import { sharedMemory } from '../harness/shared-memory.ts';

const names = ['postMessages', 'fileReads', 'fileWrites', 'fsyncs', 'socketWrites'] as const;
type CallName = (typeof names)[number];

process.env.RINGLET_NODE_OPTIONS = `--import=${import.meta.url}`;

const counts = new Uint32Array(
  sharedMemory('call counts', names.length * Uint32Array.BYTES_PER_ELEMENT),
);

/** Returns the number of calls since the process started. */
export function readCallCount(name: CallName): number {
  return Atomics.load(counts, names.indexOf(name));
}

export function readCallCounts(): Partial<Record<CallName, number>> {
  return Object.fromEntries(names.map((name) => [name, readCallCount(name)]));
}

function countCalls<Owner extends object>(
  name: CallName,
  owner: Owner,
  methods: readonly (keyof Owner)[],
  isCounted: (receiver: Owner) => boolean = () => true,
): void {
  const index = names.indexOf(name);
  for (const method of methods) {
    owner[method] = new Proxy(owner[method] as Owner[keyof Owner] & (() => unknown), {
      apply(original, receiver, values) {
        if (isCounted(receiver)) Atomics.add(counts, index, 1);
        return Reflect.apply(original, receiver, values);
      },
    });
  }
}

countCalls('postMessages', MessagePort.prototype, ['postMessage']);
countCalls('fileReads', fs, ['read', 'readSync', 'readv', 'readvSync']);
countCalls('fileWrites', fs, ['write', 'writeSync', 'writev', 'writevSync']);
countCalls('fsyncs', fs, ['fsync', 'fsyncSync', 'fdatasync', 'fdatasyncSync']);
// Only Unix sockets are counted, because the TCP sockets carry the web workload's responses.
const isUnixSocket = (socket: net.Socket) => socket.remotePort === undefined;
countCalls('socketWrites', net.Socket.prototype, ['_write', '_writev'], isUnixSocket);
syncBuiltinESMExports();
