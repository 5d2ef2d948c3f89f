/**
 * Runs a job queue under all faults of the simulator. Concurrently, its workers are killed,
 * suspended, stopped and disconnected, clocks jump, and the queue is paused and resumed. Most workers
 * share the host's dispatcher, and some have their own, as on a table.
 *
 * Invariants:
 *
 * 1. Each job whose `add` was acknowledged succeeds, and no job whose `add` failed definitely does.
 * 2. A job restarts only if its last attempt failed, or its worker was killed, suspended or lost
 *    its lease.
 * 3. Among workers that hold their leases, no two attempts have the same key, and at most
 *    `runningMax` run at once.
 * 4. At the end, no jobs, limiters or worker records remain.
 *
 * A worker loses its lease if it cannot write its record for the lease duration while other workers
 * can. Its record is then deleted.
 */

import { JobQueue, type JobQueueOptions, type RunningJob } from '../../../lib/adapters/jobs.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { isLimiter, type LeaseOrLimiter } from '../../../lib/jobs/leases-and-limiters.ts';
import { type SimulatedCluster, type SimulateReport, simulate } from '../../../lib/simulator.ts';
import { listed, range, SimulatedProcess } from './simulated-process.ts';

const JOB_COUNT = 40;
const WORKER_COUNT = 3;
const LEASE_MS = 2000;

interface Task {
  readonly number: number;
  readonly key: string | undefined;
}

interface Member {
  readonly process: SimulatedProcess;
  readonly stop: AbortController;
  readonly ended: Promise<void>;
  /** The start times of the worker's successful heartbeat writes. */
  readonly renewals: number[];
}

interface SeenAttempt {
  readonly task: Task;
  readonly member: Member;
  readonly startMs: number;
  state: 'running' | 'failed' | 'succeeded';
}

class JobRun {
  readonly problems: string[] = [];
  private readonly cluster: SimulatedCluster;
  private readonly random: Prng;
  private readonly options: JobQueueOptions;
  private readonly members: Member[] = [];
  private readonly attempts: SeenAttempt[] = [];
  private readonly outcomes = new Map<number, 'added' | 'refused'>();

  constructor(cluster: SimulatedCluster, random: Prng) {
    this.cluster = cluster;
    this.random = random;
    const runningMax = random.pick([2, Number.POSITIVE_INFINITY]);
    this.options = {
      leaseMs: LEASE_MS,
      attemptsMax: 1000,
      retryMs: 10,
      retryJitter: 0.5,
      runningMax,
      ...random.pick([{}, {}, { rateMax: 5, rateMs: 200 }]),
    };
  }

  async play(): Promise<void> {
    const { cluster, random } = this;
    for (const _ of range(WORKER_COUNT)) this.start();
    const queue = new JobQueue<Task>(new SimulatedProcess(cluster), 'jobs');
    const additions = range(JOB_COUNT).map(async (number) => {
      await cluster.sleep(100 * random.int(30));
      const key = random.pick([undefined, undefined, 'a', 'b']);
      const other = random.pick([
        {},
        {},
        { id: `${number}` },
        { priority: 1 },
        { delayMs: 300 },
        { keepMs: 1000 },
      ]);
      try {
        await queue.add({ number, key }, { key, ...other });
        this.outcomes.set(number, 'added');
      } catch (error) {
        if (!isRingletError(error)) throw error;
        if (error.definite) this.outcomes.set(number, 'refused');
      }
    });
    await Promise.all([...additions, ...range(5).map(() => this.disturb())]);
    await cluster.sleep(2000);
    await this.stopAll();
  }

  private async disturb(): Promise<void> {
    const { cluster, random } = this;
    await cluster.sleep(random.int(3000));
    const { process, stop } = random.pick(this.members);
    const kind = random.pick(['kill', 'suspend', 'stop', 'clock', 'pause', 'reconnect']);
    if (kind === 'reconnect') {
      for (const _ of range(10)) {
        process.reconnect();
        await cluster.sleep(random.int(200));
      }
      return;
    }
    if (kind === 'pause') {
      const queue = new JobQueue<Task>(cluster, 'jobs');
      // Either call may fail under faults, so `check` resumes the queue again.
      await queue.pause().catch(() => {});
      await cluster.sleep(random.int(1000));
      return queue.resume().catch(() => {});
    }
    if (kind === 'clock') {
      const skewed = random.pick([process, process.host]);
      skewed.aheadMs = random.pick([-1, 1]) * 3_600_000;
      await cluster.sleep(random.int(1000));
      skewed.aheadMs = 0;
      return;
    }
    if (kind === 'suspend') {
      process.suspend();
      await cluster.sleep(random.int(2 * LEASE_MS));
      return process.resume();
    }
    if (kind === 'kill') process.kill();
    else stop.abort();
    this.start();
  }

  private start(): void {
    const process = new SimulatedProcess(this.cluster);
    process.hasOwnDispatchers = this.random.chance(0.2);
    const stop = new AbortController();
    const renewals: number[] = [];
    process.onSet = (startMs) => renewals.push(startMs);
    const queue = new JobQueue<Task>(process, 'jobs', this.options);
    const handle = (task: Task, job: RunningJob) => this.handle(member, task, job);
    const ended = queue.work(handle, { signal: stop.signal, concurrency: 1 + this.random.int(3) });
    ended.catch((error: unknown) => this.problems.push(`a worker has failed: ${error}`));
    const member: Member = { process, stop, ended, renewals };
    this.members.push(member);
  }

  private async handle(member: Member, task: Task, { progress }: RunningJob): Promise<void> {
    const { cluster, random } = this;
    const attempt: SeenAttempt = { task, member, startMs: cluster.nowMs, state: 'running' };
    if (this.isSound(attempt)) this.judge(attempt);
    this.attempts.push(attempt);
    if (random.chance(0.2)) progress(1);
    await member.process.time.sleep(random.pick([0, 20, 200, 200, 1500]));
    attempt.state = random.chance(0.2) ? 'failed' : 'succeeded';
    if (attempt.state === 'failed') throw new Error('by chance');
  }

  private judge({ task }: SeenAttempt): void {
    const sound = this.attempts.filter((other) => other.state !== 'failed' && this.isSound(other));
    const running = sound.filter(({ state }) => state === 'running');
    const note = (problem: string) =>
      this.problems.push(`${this.cluster.nowMs} ms, job ${task.number}: ${problem}`);
    if (sound.some((other) => other.task.number === task.number)) note('it is done twice');
    if (task.key !== undefined && running.some((other) => other.task.key === task.key))
      note('its key is in use');
    if (running.length >= this.options.runningMax!) note('too many are running');
  }

  /**
   * Returns false if the worker may have lost its lease since shortly before the attempt started.
   */
  private isSound({ member: { process, stop, renewals }, startMs, state }: SeenAttempt): boolean {
    if (process.isKilled) return false;
    // A worker that stops during an outage waits for its handlers, but cannot store their results.
    if (stop.signal.aborted && state !== 'running') return false;
    const times = [...renewals, this.cluster.nowMs];
    const isGap = (timeMs: number, index: number) =>
      timeMs > startMs - LEASE_MS && timeMs - (times[index - 1] ?? timeMs) > 0.7 * LEASE_MS;
    return !times.some(isGap);
  }

  /**
   * Starts new workers to finish the queue after the faults have healed, and checks the final
   * state.
   */
  async check(): Promise<void> {
    const { cluster, problems } = this;
    const queue = new JobQueue<Task>(cluster, 'jobs');
    for (const _ of range(WORKER_COUNT)) this.start();
    // After this delay, in-doubt writes are resolved and the records of killed workers are gone.
    await cluster.sleep(4 * LEASE_MS);
    await queue.resume();
    await queue.drain();
    await this.stopAll();
    for (const [number, outcome] of this.outcomes) {
      const isDone = this.attempts.some(
        ({ task, state }) => task.number === number && state === 'succeeded',
      );
      if (isDone !== (outcome === 'added'))
        problems.push(`job ${number} was ${outcome}, done: ${isDone}`);
    }
    const holds = await listed(cluster.map<LeaseOrLimiter>('jobs: held').values());
    // A rate limiter's record legitimately remains, because it stores recent start times.
    const left = holds.filter(
      (hold) => !isLimiter(hold) || hold.holders.length > 0 || hold.starts.length === 0,
    );
    if (left.length > 0) problems.push(`left: ${JSON.stringify(left)}`);
    if ((await queue.dead.count()) > 0) problems.push('a job is dead');
    if (problems.length > 0) throw new Error(problems.join('\n'));
  }

  private async stopAll(): Promise<void> {
    const living = this.members.filter(({ process }) => !process.isKilled);
    for (const { stop } of living) stop.abort();
    await Promise.all(living.map(({ ended }) => ended));
  }
}

export function sweepJobs(
  from: number,
  seeds: number,
  onSeed?: () => void,
): Promise<SimulateReport> {
  return simulate({
    ...{ from, seeds, onSeed, nodes: 5, partitions: 8, requestTimeoutMs: 1000 },
    workload: async (cluster, { random }) => {
      const run = new JobRun(cluster, random);
      await run.play();
      return run;
    },
    check: (_, run) => run.check(),
  });
}
