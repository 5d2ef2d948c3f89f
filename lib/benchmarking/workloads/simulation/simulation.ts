/** Runs a benchmark in virtual time. The engine, the client and the nodes are the same code as on threads. */
import { addAbortListener } from 'node:events';
import { loadInlineHost, loadSharedHost } from '../../../../workers/internal.ts';
import type { Timing } from '../../../core/base/time.ts';
import type { Cluster, ClusterOptions } from '../../../index.ts';
import { VirtualMachine } from '../../../simulator/real-host/virtual-machine.ts';
import { setSimulation } from '../current-simulation.ts';
import { hostedClusters } from '../hosted-clusters.ts';
import { HostedCluster } from './hosted-cluster.ts';
import { InstanceProcess } from './instance-process.ts';
import { ApplicationIo } from './network/application-io.ts';
import { replaceProcessObject } from './process-object.ts';

const REAL_IO_MS = 250;

const setRealTimeout = setTimeout;

export class Simulation {
  /** Called when the cluster is used by code that real I/O has resumed. */
  onRealIo: () => void = () => {};
  /** Called when a module does something that a simulation does not support. */
  onMisuse: (error: Error) => void = () => {};
  io: ApplicationIo | null = null;
  private readonly machine: VirtualMachine;
  private readonly seed: number;

  constructor(seed: number) {
    this.seed = seed;
    this.machine = new VirtualMachine({ seed, onRealIo: () => this.onRealIo() });
  }

  /** A clock without the rounding of timers. */
  get clock(): Timing {
    return this.machine.loop;
  }

  get fingerprint(): string {
    return this.machine.loop.fingerprint;
  }

  /** True if the real event loop has called the running code, whose timing the seed then does not determine. */
  get isOutside(): boolean {
    return this.machine.isOutside;
  }

  get process(): object {
    return this.machine.process;
  }

  get instance(): string | null {
    return InstanceProcess.running()?.name ?? null;
  }

  /** Opens a cluster whose nodes run in a process of their own, runs `work` with a client of it, and closes it. */
  async withHostedCluster<T>(
    options: ClusterOptions,
    work: (cluster: Cluster) => Promise<T>,
  ): Promise<T> {
    const hosted = new HostedCluster(this.machine, options);
    await this.hold(loadSharedHost());
    try {
      await hosted.open();
      hostedClusters.set(hosted.cluster, hosted);
      return await work(hosted.cluster);
    } finally {
      await hosted.close();
    }
  }

  admitModule(): void {
    this.io ??= new ApplicationIo(this.machine, this.seed, (error) => this.onMisuse(error));
  }

  /** Resolves in the first task. From then on, only {@link hold} may wait for real I/O. */
  async begin(): Promise<void> {
    await this.hold(loadInlineHost());
    replaceProcessObject();
    this.machine.hasBegun = true;
  }

  asReal<T>(work: () => T): T {
    return this.machine.asReal(work);
  }

  /** Waits for real I/O, during which no virtual time passes. */
  hold<T>(io: Promise<T>): Promise<T> {
    return this.machine.loop.hold(io);
  }

  /** Gives real I/O that may be pending the time to finish, and so to be detected. */
  awaitRealIo(): Promise<void> {
    return this.hold(new Promise((resolve) => setRealTimeout(resolve, REAL_IO_MS)));
  }

  /** @param work Receives a signal that follows `signal`, but aborts in a task. */
  async run<T>(signal: AbortSignal, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { loop } = this.machine;
    const follower = new AbortController();
    using _listener = addAbortListener(signal, () =>
      loop.schedule(0, () => follower.abort(signal.reason), null),
    );
    setSimulation(this);
    try {
      return await this.machine.run(() =>
        work(follower.signal).finally(() => this.io?.[Symbol.dispose]()),
      );
    } finally {
      setSimulation(null);
    }
  }
}
