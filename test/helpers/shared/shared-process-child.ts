/**
 * A child process that opens a cluster and runs the functions that its parent sends. Its argument
 * is the cluster options as JSON.
 */
import vm from 'node:vm';
import { Cluster, type ClusterOptions, isRingletError } from '../../../lib/index.ts';
import type { Answer, Asked } from './shared-process.ts';

const cluster = await Cluster.open(JSON.parse(process.argv[2]!) as ClusterOptions);

process.on('message', async ({ id, task, parameters }: Asked) => {
  const run = vm.runInThisContext(`(${task})`) as (...given: readonly unknown[]) => unknown;
  let answer: Answer;
  try {
    answer = { id, value: await run(cluster, ...parameters), error: null };
  } catch (thrown) {
    const { code, definite } = isRingletError(thrown) ? thrown : { code: null, definite: null };
    answer = { id, value: null, error: { code, definite, message: String(thrown) } };
  }
  process.send!(answer);
});
process.on('disconnect', () => process.exit());
process.send!({ id: 0, value: null, error: null } satisfies Answer);
