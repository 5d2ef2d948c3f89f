/**
 * One round of the continuous backup test. An application and its data directory are destroyed
 * under load while `ringlet backup --follow` runs. Before that, the application and the follower
 * may be killed or stopped, and restarted. The backup must be intact, a consistent snapshot, and at
 * most a few seconds old.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { runBriefly } from '../../helpers/command/command.ts';
import { FollowerProcess, type PrintedEvent } from '../../helpers/follow/follower-process.ts';
import { killedOptions } from '../kills/suite.ts';
import { readLedger } from './ledger.ts';

/** The maximum time for which the application writes between two steps of a round. */
const STEP_MS_MAX = 1500;

const AGE_MS_MAX = 5000;

const childFile = fileURLToPath(new URL('./workload.ts', import.meta.url));

const steps = ['program killed', 'program closed', 'follower killed', 'follower ended'] as const;

export interface FollowRound {
  readonly story: string;
  readonly problems: readonly string[];
  /**
   * The time from the first acknowledged link that the backup is missing to the destruction, or 0
   * if none is missing.
   */
  readonly ageMs: number;
  readonly linkCount: number;
  /**
   * The number of stores that were copied again in full because the follower had missed commits.
   */
  readonly missedCount: number;
}

/**
 * Runs one round.
 * @param folder An empty directory.
 */
export async function destroyOnce(folder: string, random: Prng): Promise<FollowRound> {
  const [dataDir, target] = [path.join(folder, 'data'), path.join(folder, 'copy')];
  const options = drawOptions(dataDir, random);
  const story = Array.from({ length: random.int(3) }, () => steps[random.int(steps.length)]!);
  const isFollowerKilled = random.chance(0.5);
  const pausesMs = [0, ...story].map(() => random.int(STEP_MS_MAX));
  // In the other rounds, the first step may interrupt the follower while it creates its second
  // copy.
  const hasBothCopies = random.chance(0.7);
  const acknowledged = new Map<string, number>();
  let endProgram = await startProgram(options, 0, acknowledged);
  const followers = [new FollowerProcess(dataDir, target)];
  const follower = () => followers.at(-1)!;
  let destroyedMs: number;
  try {
    await follower().next('following');
    if (hasBothCopies) await follower().next('advanced');
    for (const [index, step] of story.entries()) {
      await setTimeout(pausesMs[index]);
      const signal = step.endsWith('killed') ? 'SIGKILL' : 'SIGTERM';
      if (step.startsWith('program')) {
        await endProgram(signal);
        endProgram = await startProgram(options, index + 1, acknowledged);
        const startedMs = Date.now();
        await follower().events.next((event) => momentOf(event) > startedMs);
      } else {
        await follower().end(signal);
        followers.push(new FollowerProcess(dataDir, target));
        await follower().next('following');
      }
    }
    await setTimeout(pausesMs.at(-1));
    destroyedMs = Date.now();
    await Promise.all([endProgram('SIGKILL'), isFollowerKilled && follower().end('SIGKILL')]);
    // The removal needs retries, because the follower may be writing its replication slot
    // concurrently.
    fs.rmSync(dataDir, { recursive: true, maxRetries: 3 });
    if (!isFollowerKilled) await follower().next('behind');
  } finally {
    await Promise.all([endProgram('SIGKILL'), follower().end('SIGKILL')]);
  }
  const { problems, links } = await readCopy(path.join(target, 'latest'));
  const events = followers.flatMap((one) => one.events.all);
  const [lacking, lackingMs = Number.POSITIVE_INFINITY] =
    [...acknowledged].find(([key]) => !links.has(key)) ?? [];
  const ageMs = Math.max(0, destroyedMs - lackingMs);
  const isAsTold = events.every((event) => momentOf(event) <= lackingMs);
  const { nodes, threads, durability } = options;
  const end = isFollowerKilled ? 'all destroyed' : 'program destroyed';
  return {
    story: [`${nodes} nodes, ${threads} threads, ${durability}`, ...story, end].join('; '),
    problems: [
      ...problems,
      ...(isAsTold ? [] : [`${lacking} is missing, and older than the moment of the copy`]),
      ...(ageMs > AGE_MS_MAX ? [`the copy is ${ageMs} ms old`] : []),
      ...followers.map(({ stderr }) => stderr).filter((text) => text !== ''),
    ],
    ageMs,
    linkCount: links.size,
    missedCount: events.filter(({ reason }) => reason === 'missed').length,
  };
}

function momentOf({ moment }: PrintedEvent): number {
  return moment === undefined ? 0 : Date.parse(moment);
}

function drawOptions(dataDir: string, random: Prng): ClusterOptions {
  // With small buffers, a store rotates its WAL many times between two passes of the follower.
  const limits = random.chance(0.5) ? { bufferBytesMax: 256 * 1024 } : {};
  const nodes = [1, 3, 5, 8][random.int(4)]!;
  return {
    ...killedOptions,
    dataDir,
    nodes,
    threads: Math.min(nodes, 1 + random.int(2)),
    durability: random.chance(0.5) ? 'full' : 'normal',
    shared: random.chance(0.25),
    limits,
  };
}

/**
 * Starts the application process.
 * @param acknowledged Receives the acknowledgment time of each link, in order.
 * @returns a function that signals the application and waits for it to exit
 */
async function startProgram(
  options: ClusterOptions,
  run: number,
  acknowledged: Map<string, number>,
) {
  const words = ['--no-warnings', childFile, JSON.stringify(options), String(run)];
  const child = spawn(process.execPath, words, { stdio: ['ignore', 'pipe', 'inherit'] });
  const exit = once(child, 'close');
  createInterface({ input: child.stdout }).on('line', (line) => {
    const [key, wallMs] = line.split(' ');
    acknowledged.set(key!, Number(wallMs));
  });
  await Promise.race([once(child.stdout, 'data'), exit]);
  return async (signal: NodeJS.Signals): Promise<void> => {
    child.kill(signal);
    const [status] = await exit;
    if (status !== null && status !== 0) throw new Error('the program has failed');
  };
}

async function readCopy(dataDir: string) {
  const { status, stdout, stderr } = await runBriefly(['inspect', dataDir]);
  await using cluster = await Cluster.open({
    dataDir,
    threads: 1,
    requestTimeoutMs: 60_000,
    create: false,
  });
  const reading = await readLedger(cluster);
  const damage = status === 0 ? [] : [`inspect: ${stdout}${stderr}`];
  return { ...reading, problems: [...damage, ...reading.problems] };
}
