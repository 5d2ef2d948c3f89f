/** The order of a backup's steps, also when it is aborted or its cluster closes. */
import fs from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { backUpCluster } from '../../../workers/host/backup/cluster-backup.ts';
import { HostPhase } from '../../../workers/host/host-state.ts';
import { newCluster } from '../../../workers/storage/directory/cluster-file.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const nodes = ['a', 'b'].map((id) => ({ id, weight: 1, rack: null }));
const cluster = newCluster({ seed: 1, partitions: 8, nodes, replicationFactor: 2 });
const settings = { directory: { directories: { cluster } }, config: { limits: defaultLimits } };

/**
 * A host with two threads whose copies never get done.
 *
 * @param deadThread This thread ends when it is told to stop copying.
 */
function openSlowHost(t: ExecutionContext, deadThread: number | null = null) {
  const target = temporaryFolder(t);
  const steps: string[] = [];
  const noteDiscard = () => {
    if (fs.readdirSync(target).length === 0) steps.push('discard');
  };
  const phase = new HostPhase();
  const callThread = (threadIndex: number) => {
    let endCount = 0;
    return async (name: string) => {
      if (name === 'endBackup' && threadIndex === deadThread) throw new Error('ended');
      await setImmediate();
      noteDiscard();
      steps.push(`${name} ${threadIndex}`);
      if (name === 'awaitBackup') return { isDone: false, copiedBytes: 1, totalBytes: 2 };
      // At the first call a file is still being written to.
      return name === 'endBackup' && ++endCount === 2;
    };
  };
  const controls = [0, 1].map((index) => ({ call: callThread(index) }));
  const host = {
    ...settings,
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
  const endSteps = () => {
    noteDiscard();
    return steps.filter((step) => /^(end|discard)/.test(step));
  };
  return { host: host as never, phase, endSteps, target };
}

const allEndSteps = ['endBackup 0', 'endBackup 1', 'endBackup 0', 'endBackup 1', 'discard'];

test('an aborted backup stops copying on all threads before it deletes its files', async (t) => {
  const { host, endSteps, target } = openSlowHost(t);
  const controller = new AbortController();
  const backup = backUpCluster(host, target, {
    signal: controller.signal,
    onProgress: () => controller.abort(),
  });
  await t.throwsAsync(backup, { code: 'RINGLET_ABORTED' });
  t.deepEqual(endSteps(), allEndSteps);
});

test('closing the cluster stops a running backup before its files are deleted', async (t) => {
  const { host, phase, endSteps, target } = openSlowHost(t);
  let reportCount = 0;
  const onProgress = () => {
    phase.current = 'closed';
    if (++reportCount > 2) throw new Error('it goes on');
  };
  await t.throwsAsync(backUpCluster(host, target, { onProgress }), { code: 'RINGLET_CLOSED' });
  t.deepEqual(endSteps(), allEndSteps);
});

test('a failed backup waits for the surviving thread to stop copying after another thread has exited', async (t) => {
  const { host, endSteps, target } = openSlowHost(t, 0);
  const onProgress = () => {
    throw new Error('mine');
  };
  await t.throwsAsync(backUpCluster(host, target, { onProgress }), { message: 'mine' });
  t.deepEqual(endSteps(), ['endBackup 1', 'endBackup 1', 'discard']);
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
  const host = {
    ...settings,
    nodes: () => [{ address: 0, id: 'a', threadIndex: 0, life: 1, isUp: true }],
    phase: new HostPhase(),
    storeFailureCount: () => 0,
    controlOf: () => ({ call }),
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
  await backUpCluster(host, temporaryFolder(t), {});
  t.deepEqual(finished, [new Map([[0, 10]])]);
});

test('a backup fails after ten attempts to pause all threads for a consistent snapshot', async (t) => {
  const { host, finished } = openHost(10);
  await t.throwsAsync(backUpCluster(host, temporaryFolder(t), {}), { code: 'RINGLET_OVERLOADED' });
  t.deepEqual(finished, []);
});
