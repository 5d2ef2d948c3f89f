/** A cluster does not depend on libuv's thread pool, which the application may fill. */
import { execFile } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import {
  canInjectIoFaults,
  IO_FAULTS_PREREQUISITE,
  IoFaults,
} from '../../helpers/disks/io-faults.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import serial from '../../helpers/runner/serial.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const test = needing(IO_FAULTS_PREREQUISITE, canInjectIoFaults(), serial);
const child = path.join(import.meta.dirname, '../../helpers/disks/busy-pool-child.ts');

const titles = {
  worker: 'a cluster writes, restarts a node, closes and opens while the pool is blocked',
  inline: 'a cluster without worker threads works while the pool is blocked',
  disks: 'a cluster in several directories works while the pool is blocked',
  threadRestart: 'a thread restarts while the pool is blocked',
  takeover: 'a process takes over from a killed host while the pool is blocked',
  free: 'opening a cluster starts no I/O thread if the pool is free',
  hanging: 'calls that hang on I/O threads do not stall the fsync of another file',
  hangingDisk: 'several directories open with a small budget while calls hang on I/O threads',
  budget: 'a stalled disk starts only as many I/O threads as the memory budget allows',
  lateError: 'the error of an abandoned fsync fails the next one',
  overlap: 'a blocking fsync fails if a concurrent one has received the error',
  fileLimit: 'overlapping fsyncs lose no error near the limit of open files',
  recovery: 'the reads and truncations of recovery neither block the thread nor take effect late',
  replacement: 'the fsync of a replacement file opens no late descriptor, and keeps its lock',
  staleTemporary: 'an abandoned attempt neither leaves nor deletes a temporary file',
  descriptors: 'a descriptor stays open under a queued fsync, and while its file is locked',
  staleRename: 'an abandoned rename does not replace a newer file',
  hashing: 'RINGLET_STILL_OPEN waits for password hashes',
  compressing: 'RINGLET_STILL_OPEN waits for compression',
  queued: 'RINGLET_STILL_OPEN waits for work that is queued in a blocked pool',
};

for (const [scenario, title] of Object.entries(titles)) {
  test(`${title} [slow]`, async (t) => {
    const root = temporaryFolder(t);
    const env = { ...process.env, ...IoFaults.create(root).env, UV_THREADPOOL_SIZE: '4' };
    const options = { env, timeout: 180_000, killSignal: 'SIGKILL' } as const;
    await t.notThrowsAsync(promisify(execFile)(process.execPath, [child, scenario, root], options));
  });
}
