/**
 * Continuous backup: in each round, an application and its data directory are destroyed
 * under load while `ringlet backup --follow` runs. Before that, the application and the follower
 * may be killed or stopped, and restarted. The backup must be intact, a consistent snapshot, and at
 * most a few seconds old. With a small memory budget, the application is also idle at each step.
 */

import fs from 'node:fs';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { runBriefly } from '../../helpers/command/command.ts';
import { FollowerProcess, type PrintedEvent } from '../../helpers/follow/follower-process.ts';
import {
  addBudgetFlag,
  type BudgetOptions,
  hasSmallBudget,
  leaveIdle,
  SHORT_IDLE_MS,
  SMALL_BUDGET_BYTES,
} from '../supervisor/small-budget.ts';
import type { Suite } from '../supervisor/suite.ts';
import { readLedger } from './ledger.ts';

/** The maximum time for which the application writes between two steps of a round. */
const STEP_MS_MAX = 1500;

/** The maximum age of the backup, without the time that the follower has waited for a CPU. */
const AGE_MS_MAX = 5000;

const allSteps = ['kill application', 'close application', 'kill follower', 'close follower'];

export const suite: Suite<BudgetOptions> = {
  workload: new URL('./workload.ts', import.meta.url),
  rounds: 50,
  roundsPerCluster: 1,
  flags: addBudgetFlag,
  setUp(run, given, round) {
    const { dataDir, random, report } = run;
    const target = path.join(run.directory, 'backup');
    const isSmall = hasSmallBudget(given, round);
    const options = drawOptions(dataDir, random, isSmall);
    const steps = Array.from({ length: random.int(3) }, () => random.pick(allSteps));
    const isFollowerKilled = random.chance(0.5);
    const pausesMs = [0, ...steps].map(() => random.int(STEP_MS_MAX));
    // Otherwise, the first step may interrupt the follower while it creates its second copy.
    const hasBothCopies = random.chance(0.7);
    /** The acknowledgment time of each link, in order. */
    const acknowledged = new Map<string, number>();
    const followers: FollowerProcess[] = [];
    let destroyedMs = 0;

    /** The timeout restarts for each node that is copied, which takes seconds on a busy machine. */
    async function nextEvent(type: string): Promise<void> {
      const copied = new Set<string | undefined>();
      const isProgress = (event: PrintedEvent) =>
        event.type === type || (event.type === 'copying' && !copied.has(event.node));
      for (;;) {
        const follower = followers.at(-1)!;
        const next = follower.events.next(isProgress).catch((cause: Error) => {
          throw new Error(`${cause.message}; stderr: ${follower.stderr}`, { cause });
        });
        const event = await run.wait(next, `the follower to report "${type}"`);
        if (event.type === type) return;
        copied.add(event.node);
      }
    }

    async function startFollower(): Promise<FollowerProcess> {
      const follower = new FollowerProcess(dataDir, target);
      followers.push(follower);
      run.resources.defer(async () => void (await follower.end('SIGKILL')));
      await nextEvent('following');
      return follower;
    }

    async function inject(): Promise<void> {
      let application = await run.spawn(options);
      let follower = await startFollower();
      if (hasBothCopies) await nextEvent('advanced');
      for (const [index, step] of steps.entries()) {
        await setTimeout(pausesMs[index]);
        if (isSmall) await leaveIdle(run, application);
        if (step.endsWith('application')) {
          await application.stop(step.startsWith('kill') ? 'kill' : 'close');
          application = await run.spawn(options);
          const startedMs = Date.now();
          const caughtUp = follower.events.next((event) => momentOf(event) > startedMs);
          await run.wait(caughtUp, 'the follower to catch up');
        } else {
          await follower.end(step.startsWith('kill') ? 'SIGKILL' : 'SIGTERM');
          follower = await startFollower();
          if (isSmall) await application.ask('resume');
        }
      }
      if (isSmall) {
        await leaveIdle(run, application);
        if (random.chance(0.7)) await application.ask('resume');
      }
      await setTimeout(pausesMs.at(-1));
      destroyedMs = Date.now();
      await Promise.all([application.stop('kill'), isFollowerKilled && follower.end('SIGKILL')]);
      // The removal needs retries, because the follower may be writing its replication slot.
      fs.rmSync(dataDir, { recursive: true, maxRetries: 3 });
      if (!isFollowerKilled) await nextEvent('behind');
      await follower.end('SIGKILL');
    }

    async function afterRound(): Promise<void> {
      const { problems, links } = await readBackup(path.join(target, 'latest'));
      const events = followers.flatMap((follower) => follower.events.all);
      const [missing, missingMs = Number.POSITIVE_INFINITY] =
        [...acknowledged].find(([key]) => !links.has(key)) ?? [];
      const ageMs = Math.max(0, destroyedMs - missingMs);
      report.fail(problems);
      if (events.some((event) => momentOf(event) > missingMs)) {
        report.fail(`the backup is missing ${missing}, which was acknowledged before its snapshot`);
      }
      const pids = followers.map(({ pid }) => pid);
      const netAgeMs = run.clock.between(missingMs, destroyedMs, ({ pid }) => pids.includes(pid));
      if (netAgeMs > AGE_MS_MAX) report.fail(`the backup is ${ageMs} ms old`);
      report.fail(followers.map(({ stderr }) => stderr).filter((text) => text !== ''));
      report.time('age of the backup', ageMs);
      report.count('links restored', links.size);
      report.count(
        'stores copied again',
        events.filter(({ reason }) => reason === 'missed').length,
      );
    }

    const cluster = `nodes=${options.nodes} threads=${options.threads} durability=${options.durability}`;
    const end = isFollowerKilled ? 'destroy source and kill follower' : 'destroy source';
    return {
      faults: () => ({
        name: [cluster, ...(isSmall ? ['small budget'] : []), ...steps, end].join(', '),
        inject,
      }),
      checker: {
        onEntry({ text, wallMs }) {
          if (text.startsWith('link ')) acknowledged.set(text.slice('link '.length), wallMs);
        },
        afterRound,
      },
    };
  },
};

function momentOf({ moment }: PrintedEvent): number {
  return moment === undefined ? 0 : Date.parse(moment);
}

function drawOptions(dataDir: string, random: Prng, isSmall: boolean): ClusterOptions {
  // With small buffers, a store rotates its WAL many times between two passes of the follower.
  const limits = random.chance(0.5) ? { bufferBytesMax: 256 * 1024 } : {};
  const nodes = [1, 3, 5, 8][random.int(4)]!;
  return {
    requestTimeoutMs: 60_000,
    controlTimeoutMs: 300_000,
    dataDir,
    nodes,
    threads: Math.min(nodes, 1 + random.int(2)),
    durability: random.chance(0.5) ? 'full' : 'normal',
    shared: random.chance(0.25),
    limits: { ...limits, ...(isSmall && { memoryBytesMax: SMALL_BUDGET_BYTES }) },
    ...(isSmall && { background: { idleMs: SHORT_IDLE_MS } }),
  };
}

async function readBackup(dataDir: string) {
  const { status, stdout, stderr } = await runBriefly(['inspect', dataDir]);
  await using cluster = await Cluster.open({
    dataDir,
    threads: 1,
    requestTimeoutMs: 60_000,
    create: false,
  });
  const reading = await readLedger(cluster);
  const damage = status === 0 ? [] : [`ringlet inspect failed: ${stdout}${stderr}`];
  return { ...reading, problems: [...damage, ...reading.problems] };
}
