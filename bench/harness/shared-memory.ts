/** Memory that a module shares with its instances in the worker threads that preload it. */
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';

/** The main thread creates the memory, and the threads that start afterward inherit it. */
export function sharedMemory(name: string, byteCount: number): SharedArrayBuffer {
  const key = `bench ${name}`;
  const memory =
    (getEnvironmentData(key) as SharedArrayBuffer | undefined) ?? new SharedArrayBuffer(byteCount);
  setEnvironmentData(key, memory);
  return memory;
}
