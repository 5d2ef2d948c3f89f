/** The order of a backup's steps, also when it is aborted or its cluster closes. */
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { backUpCluster } from '../../../workers/backup/online/cluster-backup.ts';
import { HostPhase } from '../../../workers/host/host-state.ts';

/**
 * A host with two threads whose copies never get done.
 *
 * @param deadThread This thread ends when it is told to stop copying.
 */
function openSlowHost(deadThread: number | null = null) {
  const steps: string[] = [];
  const phase = new HostPhase();
  const callThread = (threadIndex: number) => {
    let endCount = 0;
    return async (name: string) => {
      if (name === 'endBackup' && threadIndex === deadThread) throw new Error('ended');
      await setImmediate();
      steps.push(`${name} ${threadIndex}`);
      if (name === 'awaitBackup') return { isDone: false, copiedBytes: 1, totalBytes: 2 };
      // At the first call a file is still being written to.
      return name === 'endBackup' && ++endCount === 2;
    };
  };
  const controls = [0, 1].map((index) => ({ call: callThread(index) }));
  const copy = {
    path: 'copy',
    filesOf: (id: string) => ({ storePath: `${id}.db`, markPath: `${id}.mark` }),
    discard: (ids: readonly string[]) => steps.push(`discard ${ids}`),
  };
  const host = {
    directory: { createBackupDirectory: () => copy },
    phase,
    storeFailureCount: () => 0,
    nodes: () =>
      ['a', 'b'].map((id, index) => ({
        address: index,
        id,
        threadIndex: index,
        life: 1,
        isUp: true,
      })),
    controlOf: (threadIndex: number) => controls[threadIndex],
  };
  const endSteps = () => steps.filter((step) => /^(end|discard)/.test(step));
  return { host: host as never, phase, endSteps };
}

const allEndSteps = ['endBackup 0', 'endBackup 1', 'endBackup 0', 'endBackup 1', 'discard a,b'];

test('an aborted backup stops copying on all threads before it deletes its files', async (t) => {
  const { host, endSteps } = openSlowHost();
  const controller = new AbortController();
  const backup = backUpCluster(host, 'copy', {
    signal: controller.signal,
    onProgress: () => controller.abort(),
  });
  await t.throwsAsync(backup, { code: 'RINGLET_ABORTED' });
  t.deepEqual(endSteps(), allEndSteps);
});

test('closing the cluster stops a running backup before its files are deleted', async (t) => {
  const { host, phase, endSteps } = openSlowHost();
  let reportCount = 0;
  const onProgress = () => {
    phase.current = 'closed';
    if (++reportCount > 2) throw new Error('it goes on');
  };
  await t.throwsAsync(backUpCluster(host, 'copy', { onProgress }), { code: 'RINGLET_CLOSED' });
  t.deepEqual(endSteps(), allEndSteps);
});

test('a failed backup waits for the surviving thread to stop copying after another thread has exited', async (t) => {
  const { host, endSteps } = openSlowHost(0);
  const onProgress = () => {
    throw new Error('mine');
  };
  await t.throwsAsync(backUpCluster(host, 'copy', { onProgress }), { message: 'mine' });
  t.deepEqual(endSteps(), ['endBackup 1', 'endBackup 1', 'discard a,b']);
});

/**
 * Creates a host whose thread has nothing left to copy. The thread resumes too early in the first
 * `missedCount` snapshot attempts.
 */
function openHost(missedCount: number) {
  let cutCount = 0;
  const finished: unknown[] = [];
  const call = async (name: string, given: unknown) => {
    if (name === 'finishBackup') finished.push(given);
    return name === 'awaitBackup' ? { isDone: true, copiedBytes: 1, totalBytes: 1 } : true;
  };
  const copy = {
    path: 'copy',
    filesOf: () => ({ storePath: 'copy/a.db' }),
    finish() {},
    discard() {},
  };
  const host = {
    directory: { createBackupDirectory: () => copy },
    nodes: () => [{ address: 0, id: 'a', threadIndex: 0, life: 1, isUp: true }],
    phase: new HostPhase(),
    storeFailureCount: () => 0,
    controlOf: () => ({ call }),
    config: { partitions: 1, limits: {} },
    members: () => ({}),
    canTolerateLossOf: async () => true,
    async callAll(name: string) {
      if (name !== 'releaseTurns') return [];
      cutCount++;
      const late = { wasHeld: cutCount > missedCount, commitNumbers: new Map([[0, cutCount]]) };
      return [{ wasHeld: true, commitNumbers: new Map() }, late].map((report) => ({
        ...report,
        treeChecksums: new Map(),
      }));
    },
  };
  return { host: host as never, finished };
}

test('a backup retries until all threads pause together, and uses that consistent snapshot', async (t) => {
  const { host, finished } = openHost(9);
  await backUpCluster(host, 'copy', {});
  t.deepEqual(finished, [new Map([[0, 10]])]);
});

test('a backup fails after ten attempts to pause all threads for a consistent snapshot', async (t) => {
  const { host, finished } = openHost(10);
  await t.throwsAsync(backUpCluster(host, 'copy', {}), { code: 'RINGLET_OVERLOADED' });
  t.deepEqual(finished, []);
});
