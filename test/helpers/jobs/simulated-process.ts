/**
 * A simulated process that uses the maps of a simulated cluster. It can be suspended or killed, and
 * has its own wall clock.
 */
import {
  JobQueue,
  type JobQueueOptions,
  type RunningJob,
  type WorkOptions,
} from '../../../lib/adapters/jobs.ts';
import { environmentOfMap } from '../../../lib/api/map/cluster-map.ts';
import type { ItemAccess, OwnItems } from '../../../lib/api/map/item-access.ts';
import type { ItemLocation } from '../../../lib/api/map/item-requests.ts';
import { MapAccess } from '../../../lib/api/map/map-access.ts';
import type { MapEnvironment } from '../../../lib/api/map/map-environment.ts';
import type { HostTime } from '../../../lib/core/base/time.ts';
import { SimulatedCluster, type SimulatedClusterOptions } from '../../../lib/simulator.ts';

export class SimulatedProcess extends MapAccess {
  /** The skew of the process's wall clock, which is positive if the clock is ahead. */
  aheadMs = 0;
  isKilled = false;
  /**
   * Called after a change was applied. If it throws, the process receives that error as the
   * response.
   */
  onAnswer: () => void = () => {};
  /** Called for each successful `map.set`, with the time at which the call started. */
  onSet: (startMs: number) => void = () => {};
  readonly time: HostTime;
  protected readonly mapEnvironment: MapEnvironment;
  readonly sequencer: OwnItems;
  private readonly tied = new Map<string, ItemLocation>();
  private suspension: PromiseWithResolvers<void> | null = null;

  constructor(cluster: SimulatedCluster) {
    super();
    const environment = environmentOfMap(cluster.map('any')) as MapEnvironment;
    const sequencer = environment.items as OwnItems;
    const wallMs = () => cluster.wallMs + this.aheadMs;
    this.sequencer = sequencer;
    this.time = {
      get nowMs() {
        return cluster.nowMs;
      },
      get wallMs() {
        return wallMs();
      },
      sleep: (durationMs) => this.awake(() => cluster.sleep(durationMs)),
    };
    const items: ItemAccess = {
      ...sequencer,
      read: (...request) => this.awake(() => sequencer.read(...request)),
      set: async (...request) => {
        const startMs = cluster.nowMs;
        const sequenceNumber = await this.awake(() => sequencer.set(...request));
        this.onSet(startMs);
        return sequenceNumber;
      },
      change: async (...request) => {
        const sequenceNumbers = await this.awake(() => sequencer.change(...request));
        this.onAnswer();
        return sequenceNumbers;
      },
      setEphemeral: (location, isTied, settings) =>
        this.awake(() => {
          if (isTied) this.tied.set(location.recordKey, location);
          else this.tied.delete(location.recordKey);
          return sequencer.setEphemeral(location, isTied, settings);
        }),
      watch: (...request) => {
        const source = sequencer.watch(...request);
        return { take: () => this.awake(() => source.take()), close: () => source.close() };
      },
    };
    this.mapEnvironment = { ...environment, items, time: this.time };
  }

  suspend(): void {
    this.suspension ??= Promise.withResolvers();
  }

  resume(): void {
    if (this.isKilled) return;
    this.suspension?.resolve();
    this.suspension = null;
  }

  kill(): void {
    this.isKilled = true;
    this.suspend();
    for (const location of this.tied.values()) this.sequencer.deleteEphemeral(location);
  }

  private get pause(): Promise<void> | undefined {
    return this.suspension?.promise;
  }

  /**
   * Runs an operation, and delays both its start and its completion while the process is suspended.
   */
  private async awake<T>(work: () => Promise<T>): Promise<T> {
    while (this.pause !== undefined) await this.pause;
    try {
      return await work();
    } finally {
      while (this.pause !== undefined) await this.pause;
    }
  }
}

const STEP_MS = 100;

export type TestHandler<Task> = (task: Task, job: RunningJob, process: SimulatedProcess) => unknown;

/** A simulated cluster with one job queue, whose workers each run in a simulated process. */
export class SimulatedJobs<Task> {
  readonly cluster: SimulatedCluster;
  readonly producer: SimulatedProcess;
  readonly queue: JobQueue<Task>;
  /** The tasks that were passed to handlers. `begunMs` has the corresponding start times. */
  readonly begun: Task[] = [];
  readonly begunMs: number[] = [];
  private readonly options: JobQueueOptions;

  constructor(options: JobQueueOptions = {}, clusterOptions: SimulatedClusterOptions = {}) {
    this.cluster = SimulatedCluster.open({
      nodes: 3,
      partitions: 8,
      links: { latencyMs: 1, jitterMs: 2 },
      ...clusterOptions,
    });
    this.options = options;
    this.producer = new SimulatedProcess(this.cluster);
    this.queue = new JobQueue(this.producer, 'jobs', options);
  }

  /** Starts a worker in a new simulated process. */
  work(handle: TestHandler<Task> = () => {}, options: WorkOptions = {}) {
    const process = new SimulatedProcess(this.cluster);
    const queue = new JobQueue<Task>(process, 'jobs', this.options);
    const end = new AbortController();
    const note = (task: Task, job: RunningJob) => {
      this.begun.push(task);
      this.begunMs.push(this.cluster.nowMs);
      return handle(task, job, process);
    };
    const ended = queue.work(note, { signal: end.signal, ...options });
    const stop = () => {
      end.abort();
      return this.cluster.settle(ended);
    };
    return { process, queue, stop };
  }

  settle<T>(promise: Promise<T>): Promise<T> {
    return this.cluster.settle(promise);
  }

  add(...added: Parameters<JobQueue<Task>['add']>): Promise<boolean> {
    return this.settle(this.queue.add(...added));
  }

  drain(): Promise<void> {
    return this.settle(this.queue.drain());
  }

  get(id: string) {
    return this.settle(this.queue.get(id));
  }

  /**
   * Advances the virtual clock in short steps. Otherwise the clock would jump to the next event
   * while a worker is still in a long promise chain.
   */
  async run(durationMs: number): Promise<void> {
    for (let leftMs = durationMs; leftMs > 0; leftMs -= STEP_MS) {
      await this.cluster.run(Math.min(STEP_MS, leftMs));
    }
  }

  /** Crashes all nodes, and restarts them after `durationMs`. */
  async outage(durationMs: number): Promise<void> {
    for (const id of this.cluster.nodeIds) this.cluster.node(id).crash();
    await this.run(durationMs);
    this.cluster.heal();
  }
}

export function never(): Promise<never> {
  return new Promise(() => {});
}

export function range(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index);
}

export async function listed<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}
