/**
 * The simulated cluster of a module with instances. Its nodes run in a process of their own, the host. The benchmark
 * and the instances are client processes that never take over, so each of them can fail alone.
 */
import type { ThreadHost } from '../../../../workers/internal.ts';
import { hostTime } from '../../../../workers/system/host-time.ts';
import { preciseWallMsOf } from '../../../core/base/time.ts';
import { resolveConfig } from '../../../core/config/resolve-config.ts';
import { type Fault, HOST } from '../../../faults/fault.ts';
import type { NamedFault } from '../../../faults/processes.ts';
import { type Cluster, type ClusterOptions, RingletError } from '../../../index.ts';
import type { VirtualMachine } from '../../../simulator/real-host/virtual-machine.ts';
import { VirtualProcess } from '../../../simulator/real-host/virtual-process.ts';
import { InputError } from '../../../terminal/exit.ts';
import { openCluster } from '../instances/cluster-opening.ts';
import type { Instances, InstancesOptions } from '../instances/instances.ts';
import { instrumentApi } from '../module/calls.ts';
import { interceptApi } from './instance-process.ts';
import { SimulatedInstances } from './simulated-instances.ts';

const hostKilled = (): Error => new RingletError('RINGLET_INTERRUPTED', 'The host was killed');

export class HostedCluster {
  /** The Unix time at which each fault of a process has struck, which can be later than its event. */
  readonly struckMs = new Map<Fault, number>();
  /** This callback receives each new host, before its sequencer has served a request. */
  onHost: (host: ThreadHost) => void = () => {};
  /** This callback receives each new client, before it is used. */
  onClient: (client: Cluster) => void = () => {};
  /** The current host, or the last one while it is down. */
  host!: ThreadHost;
  /** The benchmark's own client. */
  cluster!: Cluster;
  private readonly machine: VirtualMachine;
  private readonly options: ClusterOptions;
  private readonly sequencerClients: { readonly collectedExpiryMs: number }[] = [];
  private process!: VirtualProcess;
  private instances: SimulatedInstances | null = null;
  private limitCapacity: (host: ThreadHost) => Promise<void> = async () => {};

  /** @throws {InputError} if the cluster would not survive a restart of its host */
  constructor(machine: VirtualMachine, options: ClusterOptions) {
    if (options.durability === 'memory') {
      throw new InputError(
        'A simulated module with `start` needs disks, because its instances share a data directory. Use --durability full or --durability normal.',
      );
    }
    const { path } = machine.createDirectory((client, host) => {
      this.sequencerClients.push(client);
      this.host = host as ThreadHost;
      queueMicrotask(() => this.onHost(this.host));
      return {};
    });
    this.machine = machine;
    this.options = { ...options, dataDir: path, shared: true };
  }

  /** The latest expiry time of an item that a node of any host has garbage-collected. */
  get collectedExpiryMs(): number {
    return Math.max(...this.sequencerClients.map(({ collectedExpiryMs }) => collectedExpiryMs));
  }

  async open(): Promise<void> {
    await this.startHost();
    this.cluster = await this.connect({});
    // The observer of calls wraps the faults, so that it sees each call when and where the module makes it.
    interceptApi(this.cluster);
    instrumentApi(this.cluster);
  }

  /** Opens a client. Only those of the application's options apply that concern the client alone. */
  async connect(given: ClusterOptions): Promise<Cluster> {
    resolveConfig(given, { coreCount: 1, randomSeed: 0 });
    const { requestTimeoutMs } = given;
    const client = await openCluster({
      ...this.options,
      ...(requestTimeoutMs !== undefined && { requestTimeoutMs }),
      host: false,
    });
    this.onClient(client);
    return client;
  }

  createInstances(options: InstancesOptions): Instances {
    this.instances = new SimulatedInstances(this.machine, options, (given) => this.connect(given));
    return this.instances;
  }

  /** The limit also applies to later hosts. */
  async setNodeCapacity(opsPerSecond: number | null, isRemote: boolean): Promise<void> {
    this.limitCapacity = (host) => host.setNodeCapacity(opsPerSecond, isRemote);
    const applying = this.process.call(() => this.limitCapacity(this.host), hostKilled);
    if (this.process.state === 'running') await applying;
    else applying.catch(() => {});
  }

  /** @param whole The fault of the event, which may also name nodes. */
  async apply(fault: NamedFault, whole: Fault): Promise<void> {
    const onStrike = (): void => void this.struckMs.set(whole, preciseWallMsOf(hostTime));
    for (const name of fault.names) {
      if (name !== HOST) this.instances!.apply(fault, name, onStrike);
    }
    if (!fault.names.includes(HOST)) return;
    onStrike();
    if (fault.type === 'freeze') this.process.pause();
    else if (fault.type === 'thaw') this.process.resume();
    else this.process.kill();
    if (fault.type === 'power-loss') this.machine.losePower();
    else if (fault.type !== 'restart') return;
    await this.startHost();
    // This waits until the benchmark's client has reconnected, and so knows which nodes are up.
    await this.cluster.network.faults();
  }

  /** Returns the events that remove the faults of the host and the instances. */
  undos(): Fault[] {
    const { state } = this.process;
    const type = state === 'killed' ? 'restart' : 'thaw';
    return [
      ...(state === 'running' ? [] : [{ type, names: [HOST] } as const]),
      ...(this.instances?.undos() ?? []),
    ];
  }

  /** Ends all processes. They have no files that would need an orderly shutdown. */
  async close(): Promise<void> {
    this.instances?.close();
    await this.cluster?.close();
    this.process.kill();
  }

  private async startHost(): Promise<void> {
    this.process = new VirtualProcess(this.machine.loop, HOST);
    await this.process.call(async () => {
      await openCluster(this.options);
      await this.limitCapacity(this.host);
    }, hostKilled);
  }
}
