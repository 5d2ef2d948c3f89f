/**
 * A simulated process that uses the maps of a simulated cluster. It can be suspended or killed, and
 * has its own wall clock. Its calls of the dispatch service go to a simulated host process, through
 * the encoding that real processes use.
 */

import {
  JobQueue,
  type JobQueueOptions,
  type RunningJob,
  type WorkOptions,
} from '../../../lib/adapters/jobs.ts';
import type { HostTime } from '../../../lib/core/base/time.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { environmentOfMap } from '../../../lib/maps/api/public/cluster-map.ts';
import { MapAccess } from '../../../lib/maps/api/transactions/map-access.ts';
import type { ItemLocation } from '../../../lib/maps/contract/format/item.ts';
import { withAdmission } from '../../../lib/maps/contract/store/admitted-items.ts';
import type { ItemAccess, OwnItems } from '../../../lib/maps/contract/store/item-access.ts';
import type { Decide, Decision } from '../../../lib/maps/contract/store/item-change.ts';
import type { MapEnvironment } from '../../../lib/maps/contract/store/map-environment.ts';
import {
  type CallService,
  hostServices,
  type Service,
  serviceCodec,
} from '../../../lib/maps/contract/store/services.ts';
import { SimulatedCluster, type SimulatedClusterOptions } from '../../../lib/simulator.ts';

/** The process that runs the services of each sequencer. */
const hosts = new WeakMap<OwnItems, SimulatedProcess>();

export class SimulatedProcess extends MapAccess {
  /** True if the process runs its own dispatchers, as the processes that share a table do. */
  hasOwnDispatchers = false;
  /** The service that the process starts in place of the one that is called. */
  service: Service | null = null;
  /** Called with the new values of each change. If it throws, nothing is written. */
  onDecision: (decision: Decision) => void = () => {};
  /** Called with each request to a service. */
  onRequest: (request: unknown) => void = () => {};
  /** The skew of the process's wall clock, which is positive if the clock is ahead. */
  aheadMs = 0;
  isKilled = false;
  /** The background tasks that were reported as failing. */
  readonly failing = new Set<string>();
  /**
   * Called after a change was applied, or a service has responded. If it throws, the process receives
   * that error as the response.
   */
  onAnswer: (response?: unknown) => void = () => {};
  /** Called for each successful `map.set`, with the time at which the call started. */
  onSet: (startMs: number) => void = () => {};
  readonly time: HostTime;
  protected readonly mapEnvironment: MapEnvironment;
  readonly sequencer: OwnItems;
  private readonly tied = new Map<string, ItemLocation>();
  private readonly cluster: SimulatedCluster;
  private connection = new AbortController();
  private suspension: PromiseWithResolvers<void> | null = null;

  constructor(cluster: SimulatedCluster) {
    super();
    const environment = environmentOfMap(cluster.map('any')) as MapEnvironment;
    const sequencer = Reflect.get(cluster, 'items') as OwnItems;
    const wallMs = () => cluster.wallMs + this.aheadMs;
    this.cluster = cluster;
    this.sequencer = sequencer;
    const callOwnService = hostServices(() => this.mapEnvironment);
    this.time = {
      get nowMs() {
        return cluster.nowMs;
      },
      get wallMs() {
        return wallMs();
      },
      sleep: (durationMs) => this.awake(() => cluster.sleep(durationMs)),
      onKeepsFailing: (activity) => this.failing.add(activity),
    };
    const items: ItemAccess = {
      ...sequencer,
      read: (...request) => this.awake(() => sequencer.read(...request)),
      readInOrder: (...request) => this.awake(() => sequencer.readInOrder!(...request)),
      set: async (...request) => {
        const startMs = cluster.nowMs;
        const sequenceNumber = await this.awake(() => sequencer.set(...request));
        this.onSet(startMs);
        return sequenceNumber;
      },
      change: async (operation, locations, decide, settings) => {
        const observed: Decide = (found) => {
          const decision = decide(found) as Decision;
          this.onDecision(decision);
          return decision;
        };
        const sequenceNumbers = await this.awake(() =>
          sequencer.change(operation, locations, observed, settings),
        );
        this.onAnswer();
        return sequenceNumbers;
      },
      setEphemeral: (location, isTied, settings) =>
        this.awake(() => {
          if (isTied) this.tied.set(location.recordKey, location);
          else this.tied.delete(location.recordKey);
          return sequencer.setEphemeral(location, isTied, settings);
        }),
      callService: (...request) =>
        (this.hasOwnDispatchers ? callOwnService : this.callHost)(...request),
      watch: (...request) => {
        const source = sequencer.watch(...request);
        return { take: () => this.awake(() => source.take()), close: () => source.close() };
      },
    };
    this.mapEnvironment = withAdmission({ ...environment, items, time: this.time });
  }

  /** The process whose clock and hooks apply to the services beside this process's sequencer. */
  get host(): SimulatedProcess {
    if (!hosts.has(this.sequencer)) hosts.set(this.sequencer, new SimulatedProcess(this.cluster));
    return hosts.get(this.sequencer)!;
  }

  private readonly callHost: CallService = async (service, request, settings) => {
    const { host } = this;
    const hosted: Service<MapEnvironment> = {
      name: service.name,
      start: ({ changes }) =>
        (host.service ?? service).start({ ...host.mapEnvironment, changes } as never),
    };
    const copyOf = (value: unknown) => serviceCodec.decode(serviceCodec.encode(value));
    const sent = copyOf(request);
    this.onRequest(sent);
    const { signal } = this.connection;
    const response = await this.awake(() =>
      this.sequencer.callService(hosted, sent, { ...settings, signal }),
    );
    if (signal.aborted) throw new RingletError('RINGLET_NODE_STOPPED', 'lost', { definite: false });
    this.onAnswer(response);
    return copyOf(response);
  };

  /** Drops the connection to the host's services, with the responses that are in flight. */
  reconnect(): void {
    this.connection.abort();
    this.connection = new AbortController();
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
    this.connection.abort();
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
  /** True if each new worker gets its own dispatcher. */
  hasOwnDispatchers = false;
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

  /** Moves the wall clock of the host, which runs the dispatcher, and of the given processes. */
  setClock(aheadMs: number, ...processes: SimulatedProcess[]): void {
    for (const process of [this.producer.host, ...processes]) process.aheadMs = aheadMs;
  }

  /** Starts a worker in a new simulated process. */
  work(handle: TestHandler<Task> = () => {}, options: WorkOptions = {}) {
    const process = new SimulatedProcess(this.cluster);
    process.hasOwnDispatchers = this.hasOwnDispatchers;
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
    return { process, queue, stop, abort: () => end.abort() };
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
