/** A REPL on a real cluster. */
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { replTargetOf } from '../../../lib/local-cluster/repl/cluster-target.ts';
import type { CollectionRef } from '../../../lib/local-cluster/repl/command.ts';
import { createRepl } from '../../../lib/local-cluster/repl/repl.ts';
import { quickFolder } from '../store/quick-folder.ts';

export async function openReplCluster(
  t: ExecutionContext,
  options: ClusterOptions,
  collection: CollectionRef = { kind: 'bucket', name: 'entries' },
) {
  const dataDir = path.join(quickFolder(t), 'data');
  const cluster = await Cluster.open({
    dataDir,
    threads: 1,
    seed: 1,
    ...options,
  });
  t.teardown(() => cluster.close());
  const repl = createRepl(replTargetOf(cluster, collection));
  /** Runs commands, and returns the lines of the last one with single spaces between the columns. */
  const run = async (...lines: string[]): Promise<string[]> => {
    let text: readonly string[] = [];
    for (const line of lines) ({ text } = await repl.execute(line));
    return text.map((line) => line.replace(/ +/g, ' '));
  };
  const rejects = (line: string, message: string | RegExp) =>
    t.throwsAsync(run(line), { message }, line);
  return { cluster, repl, run, rejects };
}
