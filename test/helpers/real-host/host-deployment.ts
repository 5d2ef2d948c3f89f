/**
 * Runs a workload of the bulk run on the real host in virtual time. Several processes open one directory with
 * `shared: true`, so one of them is the host. Each process that exits is replaced, as a supervisor would do.
 */
import type { Client } from '../../../lib/client/client.ts';
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import type { HostTime } from '../../../lib/core/base/time.ts';
import { isRingletError, RingletError } from '../../../lib/core/errors.ts';
import type { Ring } from '../../../lib/core/ring/ring.ts';
import type { Probe } from '../../../lib/core/runtime/actor.ts';
import { Cluster } from '../../../lib/index.ts';
import type { MapEnvironment } from '../../../lib/maps/contract/store/map-environment.ts';
import type { SharedDirectory } from '../../../lib/simulator/real-host/shared-directory.ts';
import { VirtualMachine } from '../../../lib/simulator/real-host/virtual-machine.ts';
import { VirtualProcess } from '../../../lib/simulator/real-host/virtual-process.ts';
import type { ThreadHost } from '../../../workers/internal.ts';
import { RemoteClient } from '../../../workers/transport/remote-client.ts';
import { drawPaging } from '../../simulator/bulk/client-limits.ts';
import { Deployment, type NodeFaults } from '../../simulator/bulk/deployment.ts';
import type { HostPlan } from './host-plan.ts';
import { HostProcess, sleepIn } from './host-process.ts';

interface HostDeploymentOptions {
  readonly plan: HostPlan;
  readonly random: Prng;
  readonly probe: Probe;
  readonly log: (line: string) => void;
  readonly report: (problem: string) => void;
}

export interface Application {
  readonly process: VirtualProcess;
  /** It is `null` while the cluster opens. */
  cluster: Cluster | null;
  /** The cluster object, and the client of a thread if there is one. It is empty once the cluster closes. */
  callers: HostProcess[];
}

interface Host {
  readonly process: VirtualProcess;
  readonly host: ThreadHost;
  readonly client: Client;
}

const POLL_MS = 10;
const RESPAWN_MS_MAX = 300;
/** A call must end within this time after its cluster has closed. The workloads' callbacks sleep for less. */
const CLOSE_MS_MAX = 2000;
const CACHE_IDLE_MS = 200;
/** The fraction of calls that may choose a paused process, and then wait for it. */
const PAUSED_RATE = 0.3;

export class HostDeployment extends Deployment {
  readonly machine: VirtualMachine;
  readonly directory: SharedDirectory;
  readonly clock: HostTime;
  /** The calls that a closing host has started continue while it hands over. */
  readonly closeMsMax = CLOSE_MS_MAX;
  readonly applications = new Set<Application>();
  /** The running host, or `null` during a failover. */
  host: Host | null = null;
  /** The process that no fault may end. */
  reserved: VirtualProcess | null = null;
  /** The nodes whose stores cannot open. */
  readonly unavailableDisks = new Set<string>();
  /** Is called in each new host's process, before its sequencer has sent a request. */
  onHost: (host: ThreadHost) => void = () => {};
  onCrash: (missing?: ActorAddress | null) => void = () => {};
  /** Chooses the caller of {@link reserve}. */
  mayReserve: (caller: HostProcess, isHost: boolean) => boolean = () => true;
  /** The time at which a process was last resumed. */
  resumedMs = Number.NEGATIVE_INFINITY;
  private readonly options: HostDeploymentOptions;
  private readonly clients: Client[] = [];
  private lastHost!: ThreadHost;
  private processCount = 0;
  private isStopped = false;

  constructor(options: HostDeploymentOptions) {
    super();
    const { plan, random } = options;
    const delays = random.split('delays');
    this.options = options;
    this.machine = new VirtualMachine({
      seed: plan.cluster.seed!,
      drawMs: (kind) => plan.maxMs[kind] * (plan.isCalm ? 1 : 0.1 + 0.9 * delays.float()),
      onOpenStore: (id) => {
        if (this.unavailableDisks.has(id))
          throw new RingletError('RINGLET_STORE_FAILED', `The disk of ${id} is unavailable`);
      },
    });
    this.directory = this.machine.createDirectory((client, host) =>
      this.onSequencer(client, host as ThreadHost),
    );
    const { loop } = this.machine;
    this.clock = {
      get nowMs() {
        return loop.nowMs;
      },
      get wallMs() {
        return loop.wallMs;
      },
      sleep: (durationMs) => sleepIn(loop, loop.owner as VirtualProcess | null, durationMs),
    };
    this.directory.onUnlocked = () => {
      options.log(`${this.host?.process.name ?? 'a process'} has released the directory`);
      this.host = null;
      this.onSequencerExit();
    };
  }

  get ring(): Ring {
    return this.lastHost.membership.ring;
  }

  get upNodes(): readonly ActorAddress[] {
    const host = this.lastHost;
    return host.nodes.map(({ address }) => address).filter((node) => host.isUp(node));
  }

  get areAllNodesUp(): boolean {
    return this.upNodes.length === this.lastHost.nodes.length;
  }

  get isSettled(): boolean {
    return this.host?.host.clients.items?.isSettled === true;
  }

  get isRingSettled(): boolean {
    return this.host?.host.isRingAtRest === true;
  }

  get collectedExpiryMs(): number {
    return Math.max(...this.clients.map(({ collectedExpiryMs }) => collectedExpiryMs));
  }

  /** Resolves in a task of no process. */
  sleep(durationMs: number): Promise<void> {
    return sleepIn(this.machine.loop, null, durationMs);
  }

  async start(): Promise<void> {
    for (let count = 0; count < this.options.plan.processCount; count++) this.spawn(count);
    do await this.sleep(POLL_MS);
    while ([...this.applications].some(({ cluster }) => cluster === null));
  }

  // ------------------------------------------------------------------------------ Choosing processes

  enter(): Promise<HostProcess> {
    const mayWait = this.options.random.chance(PAUSED_RATE);
    return this.enterOneOf(({ virtual }) => mayWait || virtual.state === 'running');
  }

  async reserve(): Promise<HostProcess> {
    const caller = await this.enterOneOf((one) =>
      this.mayReserve(one, one.virtual === this.host?.process),
    );
    this.reserved = caller.virtual;
    caller.virtual.isIdle = false;
    return caller;
  }

  private async enterOneOf(accepts: (caller: HostProcess) => boolean): Promise<HostProcess> {
    const open = () => [...this.applications].flatMap(({ callers }) => callers);
    for (;;) {
      const candidates = open().filter(accepts);
      const caller = candidates.length === 0 ? null : this.options.random.pick(candidates);
      await (caller?.enter() ?? this.sleep(POLL_MS));
      if (caller !== null && open().includes(caller)) return caller;
    }
  }

  /** Runs calls in the host's process, and ignores the errors of nodes that are down. It gives up if the host exits. */
  async inHost(act: (host: ThreadHost) => unknown): Promise<void> {
    while (this.host === null) await this.sleep(POLL_MS);
    const { host, process } = this.host;
    const exited = this.nextExit();
    await sleepIn(this.machine.loop, process, 0);
    if (this.host?.host !== host) return this.inHost(act);
    const calls = [act(host)].flat().map((call) => Promise.resolve(call).catch(ignoreExpected));
    await Promise.race([exited, Promise.all(calls)]);
    await this.sleep(0);
  }

  inject(act: (faults: NodeFaults) => void): Promise<void> {
    return this.inHost((host) => {
      const calls: Promise<void>[] = [];
      act({
        pause: (node) => calls.push(host.pauseNode(node)),
        resume: (node) => calls.push(host.resumeNode(node)),
        slowDisk: (node, syncMs) => calls.push(host.slowDisk(node, syncMs)),
        applyNetwork: (command) => calls.push(host.applyNetwork(command)),
      });
      return calls;
    });
  }

  private nextExit(): Promise<void> {
    return new Promise((resolve) =>
      this.afterExit(() => this.machine.loop.schedule(0, resolve, null)),
    );
  }

  /**
   * A host can start a call until it has read the request. If the caller did not wait for the host's own
   * timeout, the call can also wait in the host for that long.
   */
  private async awaitSequencer(error: RingletError | undefined): Promise<void> {
    const { loop } = this.machine;
    const { maxMs, cluster } = this.options.plan;
    const process = this.host?.process ?? null;
    const wasPaused = () =>
      process?.state === 'paused' || loop.nowMs - this.resumedMs < 2 * cluster.requestTimeoutMs;
    const hasGivenUp = !['RINGLET_TIMEOUT', 'RINGLET_UNAVAILABLE'].includes(error?.code ?? '');
    const drain = async (): Promise<void> => {
      await sleepIn(loop, process, 2 * Math.max(maxMs.socket, maxMs.port));
      if (hasGivenUp || wasPaused()) await sleepIn(loop, process, cluster.requestTimeoutMs);
    };
    await Promise.race([this.nextExit(), drain()]);
  }

  // ------------------------------------------------------------------ Starting and ending processes

  crash(missing?: ActorAddress | null): void {
    this.machine.loop.schedule(0, () => this.onCrash(missing), null);
  }

  override failOver(onFailover: () => void): void {
    const { cluster } =
      [...this.applications].find(({ process }) => process === this.reserved) ?? {};
    let isDue = this.host?.process !== this.reserved;
    if (isDue) this.crash(null);
    cluster?.events.follow(({ type }) => {
      if (type === 'failover' && isDue) onFailover();
      isDue &&= type !== 'failover';
    });
  }

  /** Returns a client whose ring is older than the host's, if there is one. */
  findOutdated(): HostProcess | undefined {
    const callers = [...this.applications].flatMap((application) => application.callers);
    return callers.find(({ environment }) => environment.client.ring.epoch < this.ring.epoch);
  }

  setClockBack(setBackMs: number): void {
    this.machine.loop.setBackMs = setBackMs;
  }

  /** Call this from a task of no process. */
  kill(application: Application): void {
    if (!this.applications.delete(application)) return;
    application.process.kill();
    if (this.isStopped) return;
    this.spawn(this.options.random.int(RESPAWN_MS_MAX));
  }

  /** Closes a process's cluster with its calls in flight. The process exits later. */
  async close(application: Application): Promise<void> {
    const { process, cluster, callers } = application;
    if (callers.length === 0) return;
    application.callers = [];
    for (const caller of callers) caller.isClosed = true;
    await sleepIn(this.machine.loop, process, 0);
    if (process.state === 'killed') return;
    const closed = cluster!.close();
    const killed = new Promise<void>((resolve) => process.hold(resolve));
    await Promise.race([closed, killed]);
    for (let waitedMs = 0; waitedMs < CLOSE_MS_MAX; waitedMs += POLL_MS) {
      if (callers.some(({ pendingCount }) => pendingCount > 0))
        await sleepIn(this.machine.loop, process, POLL_MS);
    }
    const stuck = callers.find(({ pendingCount }) => pendingCount > 0);
    if (stuck !== undefined) this.options.report(`a call of ${stuck.name} outlasted close()`);
    await this.sleep(0);
    this.kill(application);
  }

  /** Kills all processes, and starts no replacements. */
  stop(): void {
    this.isStopped = true;
    for (const application of this.applications) this.kill(application);
  }

  private spawn(delayMs: number): void {
    const { loop } = this.machine;
    const process = new VirtualProcess(loop, `process ${++this.processCount}`);
    const application: Application = { process, cluster: null, callers: [] };
    this.applications.add(application);
    const onFailed = (error: unknown): void => {
      // Too many unavailable disks, or a paused process, can keep a cluster from opening.
      if (!isRingletError(error)) throw error;
      this.options.log(`${process.name} cannot open the cluster: ${error.message}`);
      loop.schedule(0, () => this.kill(application), null);
    };
    loop.schedule(delayMs, () => void this.open(application).catch(onFailed), process);
  }

  private async open(application: Application): Promise<void> {
    const { plan, log } = this.options;
    const dataDir = this.directory.path;
    const { nodes, ...others } = plan.cluster;
    // The nodes of an existing cluster may have changed.
    const isNew = this.directory.clusterFile === null;
    const cluster = await Cluster.open({
      ...others,
      ...(isNew && { nodes }),
      dataDir,
      shared: true,
    });
    log(`${application.process.name} has opened the cluster`);
    application.cluster = cluster;
    this.addCaller(application, application.process.name, cluster);
    await this.connectThread(application).catch(ignoreExpected);
  }

  private async connectThread(application: Application): Promise<void> {
    const { process, cluster, callers } = application;
    if (!this.options.plan.hasThreadClient || this.host?.process !== process) return;
    const client = await RemoteClient.connect(await cluster!.client());
    if (callers === application.callers)
      this.addCaller(application, `a thread of ${process.name}`, client);
  }

  private addCaller(application: Application, name: string, store: Cluster | RemoteClient): void {
    const { plan, random } = this.options;
    const { mapEnvironment } = store as unknown as { mapEnvironment: MapEnvironment };
    const caller = new HostProcess({
      loop: this.machine.loop,
      virtual: application.process,
      name,
      environment: {
        ...mapEnvironment,
        ...(!plan.isCalm && drawPaging(random, mapEnvironment.limits)),
      },
      close: () => void store.close(),
      awaitSequencer: (error) => this.awaitSequencer(error),
    });
    application.callers.push(caller);
  }

  private onSequencer(client: Client, host: ThreadHost) {
    const { plan, probe, log } = this.options;
    const { process } = this.machine;
    log(`${process.name} is the host`);
    this.host = { process, host, client };
    this.lastHost = host;
    this.clients.push(client);
    if (plan.ignoresFaults)
      Object.assign(client, { mayRecall: () => true, mayRecallRange: () => true });
    this.onSequencerStart(client, () => host.clients.items);
    this.onHost(host);
    const successor = [...this.applications].find((one) => one.process === process && one.cluster);
    if (successor !== undefined)
      this.machine.loop.schedule(POLL_MS, () =>
        this.connectThread(successor).catch(ignoreExpected),
      );
    const onStaged: Deployment['onStaged'] = (...change) => {
      if (this.host?.host === host) this.onStaged(...change);
    };
    return { probe, onStaged, itemCache: { bytesMax: plan.cacheBytes, idleMs: CACHE_IDLE_MS } };
  }
}

/** A fault fails if its node is down, or if its host closes. */
export function ignoreExpected(error: unknown): void {
  if (!isRingletError(error)) throw error;
}
