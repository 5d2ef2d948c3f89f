/**
 * Schema migration: each round is one online step of `docs/indexes.md`. Two processes share a
 * data directory and write to it. One is killed while it runs the step, and the other completes the
 * step. At the end, the data is copied into a directory with another N and partition count.
 */
import assert from 'node:assert/strict';
import path from 'node:path';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { runCommand } from '../../helpers/command/command.ts';
import type { Suite } from '../supervisor/suite.ts';
import { Ledger } from './ledger.ts';
import { type Contents, contentsOf, PERMANENT_COUNT, type Step, steps } from './users.ts';

const timeouts = { requestTimeoutMs: 60_000, controlTimeoutMs: 60_000 };

/** Returns the number of items that a step processes before the kill. */
function killPointOf(step: Step, random: Prng): number {
  // These two steps have only one observable event.
  if (step === 'add-mistyped-index' || step === 'remove-index') return 1;
  // This update is killed after its first progress report, so that it resumes from a cursor.
  return PERMANENT_COUNT - random.int(step === 'add-field' ? 100 : PERMANENT_COUNT);
}

/** Copies a data directory with the commands of the guide, and reads the copy. */
async function copy(from: string, dataDir: string): Promise<Contents> {
  const exported = await runCommand(['export', from, '--full']);
  assert.equal(exported.status, 0, exported.stderr);
  const flags = ['--nodes', '5', '--replication', '5,3,3', '--partitions', '64'];
  const imported = await runCommand(['import', dataDir, ...flags], { input: exported.stdout });
  assert.equal(imported.status, 0, imported.stderr);
  await using cluster = await Cluster.open({ dataDir, ...timeouts });
  assert.deepEqual([cluster.config.replication.n, cluster.config.partitions], [5, 64]);
  return await contentsOf(cluster);
}

export const suite: Suite = {
  workload: new URL('./workload.ts', import.meta.url),
  rounds: 4 * steps.length,
  roundsPerCluster: steps.length,
  async setUp(run) {
    const { dataDir, random, report } = run;
    const options: ClusterOptions = {
      dataDir,
      shared: true,
      nodes: 3,
      partitions: 16,
      ...timeouts,
    };
    const ledger = new Ledger();
    let host = await run.spawn(options);
    await host.ask('load');
    let step: Step;
    let cursor = '';
    return {
      faults(round) {
        step = steps[round % steps.length]!;
        cursor = '';
        const isHostKilled = random.chance(0.6);
        const itemCount = killPointOf(step, random);
        return {
          name: `${step}, kill the ${isHostKilled ? 'host' : 'client'} at item ${itemCount}`,
          async inject() {
            const client = await run.spawn(options);
            const [victim, survivor] = isHostKilled ? [host, client] : [client, host];
            await survivor.ask(`deploy ${step} 0`);
            await victim.ask(`deploy ${step} 1`);
            victim.state = 'killed';
            victim.send(`crash ${itemCount}`);
            await run.wait(victim.exited, `${victim.name} to be killed`);
            host = await run.findHost();
            if (cursor !== '') report.count('updates resumed from a cursor');
            await host.ask(`resume ${cursor}`);
          },
        };
      },
      checker: {
        onEntry({ text }) {
          if (!text.startsWith('[')) return;
          const [kind, subject, write] = JSON.parse(text);
          if (kind === 'cursor') cursor = subject ?? '';
          else if (kind === 'attempt') ledger.attempt(subject, write);
          else {
            ledger.acknowledge(subject);
            report.count('acknowledged writes');
          }
        },
        async afterRound() {
          report.fail(ledger.check(await host.ask<Contents>('read'), step));
        },
        async afterLastRound() {
          await host.stop('close');
          report.fail(ledger.check(await copy(dataDir, path.join(run.directory, 'new')), step));
        },
      },
    };
  },
};
