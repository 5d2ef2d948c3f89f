/**
 * Injects random faults into the nodes and the processes of the real host. Each ends by itself, and none
 * destroys more than one node's data, so every guarantee of maps must hold.
 */

import type { ActorAddress } from '../../../lib/core/base/address.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { drawExponential } from '../../../lib/core/network/latency.ts';
import { defaultLinkSettings } from '../../../lib/core/network/rules.ts';
import type { ThreadHost } from '../../../workers/internal.ts';
import type { Faults } from '../../simulator/bulk/play-workload.ts';
import { type Application, type HostDeployment, ignoreExpected } from './host-deployment.ts';
import type { FaultKind, HostPlan } from './host-plan.ts';
import { sleepIn } from './host-process.ts';

interface HostFaultsOptions {
  readonly deployment: HostDeployment;
  readonly plan: HostPlan;
  readonly random: Prng;
  readonly log: (line: string) => void;
  readonly onInjected: (kind: FaultKind) => void;
}

/** The faults with which a workload interrupts its own writes. */
const INTERRUPTIONS = ['kill host', 'kill host', 'close host', 'kill client'] as const;
const CRASHES = ['kill host', 'kill host', 'close host', 'lose power'] as const;

const FAULT_MS_MAX = 1500;
/** The fraction of new hosts that start with a node down or frozen. */
const IMPAIRED_RATE = 0.5;
const PAUSED_CLIENT_RATE = 0.25;
/** The fraction of ring changes that a crash interrupts, and the longest time until it does. */
const RING_CRASH_RATE = 0.5;
const RING_CRASH_MS_MAX = 600;

export class HostFaults implements Faults {
  readonly durationMs = 6000;
  private readonly options: HostFaultsOptions;
  /** The faults that have not ended yet. */
  private readonly active = new Set<Promise<void>>();
  /** The node that the next host freezes at once. */
  private frozen: ActorAddress | null = null;
  private isOn = false;
  /** True once a node was wiped or the ring has changed. One run does only one of those, and only once. */
  private hasMovedData = false;

  constructor(options: HostFaultsOptions) {
    const { deployment, random } = options;
    this.options = options;
    deployment.onCrash = (missing) =>
      this.inject(random.pick(missing === undefined ? INTERRUPTIONS : CRASHES), missing);
    deployment.onHost = (host) => {
      const { frozen } = this;
      if (frozen !== null) host.pauseNode(frozen).catch(ignoreExpected);
    };
  }

  start(): void {
    const { deployment, plan, random } = this.options;
    const next = (): void => {
      const delayMs = plan.faultIntervalMs * drawExponential(random);
      void deployment.sleep(delayMs).then(() => {
        if (!this.isOn) return;
        this.inject(random.pick(plan.faults));
        next();
      });
    };
    this.isOn = true;
    if (plan.faults.length > 0) next();
  }

  async heal(): Promise<void> {
    const { deployment, log } = this.options;
    this.isOn = false;
    await Promise.all(this.active);
    await deployment.inHost((host) => downNodesOf(host).map((node) => host.restartNode(node)));
    log('all faults have ended');
  }

  beforeRetry(): void {}

  private inject(kind: FaultKind, missing?: ActorAddress | null): void {
    if (this.isOn) this.track(this.run(kind, missing));
  }

  private track(fault: Promise<void>): void {
    const ended: Promise<void> = fault.finally(() => this.active.delete(ended));
    this.active.add(ended);
  }

  /** @param missing The node without which the next host starts, or `null` for none. By default, this is random. */
  private async run(kind: FaultKind, missing?: ActorAddress | null): Promise<void> {
    const { deployment, random, plan } = this.options;
    const durationMs = 1 + random.int(1 + random.int(FAULT_MS_MAX));
    const node = missing ?? random.pick(deployment.ring.members).address;
    const rate = missing === undefined ? IMPAIRED_RATE : Number(missing !== null);
    const all = [...deployment.applications];
    const mortal = all.filter(({ process }) => process !== deployment.reserved);
    const { owner } = deployment.directory;
    const host = mortal.find(({ process }) => process === owner);
    const client = random.shuffle(mortal).find((one) => one !== host);
    const onNodes = async (begin: (host: ThreadHost) => unknown, end: typeof begin) => {
      this.announce(kind, `node ${node}, for ${durationMs} ms`);
      await deployment.inHost(begin);
      await deployment.sleep(durationMs);
      await deployment.inHost(end);
    };
    const heal = (one: ThreadHost) => one.applyNetwork({ type: 'heal' });
    const restart = (one: ThreadHost) => one.isUp(node) || one.restartNode(node);
    switch (kind) {
      case 'kill node':
        return onNodes((one) => one.killNode(node), restart);
      case 'freeze node':
        return onNodes(
          (one) => one.pauseNode(node),
          (one) => one.resumeNode(node),
        );
      case 'slow disk':
        return onNodes(
          (one) => one.slowDisk(node, 1 + random.int(100)),
          (one) => one.slowDisk(node, 0),
        );
      case 'partition':
        return onNodes((one) => one.applyNetwork({ type: 'partition', groups: [[node]] }), heal);
      case 'lossy links': {
        const loss = random.pick([0, 0.1, 0.3]);
        const settings = { ...defaultLinkSettings, loss, latencyMs: 1, jitterMs: 10 };
        return onNodes((one) => one.applyNetwork({ type: 'set-default', settings }), heal);
      }
      case 'kill thread': {
        const index = random.int(Math.max(1, plan.cluster.threads!));
        this.announce(kind, `thread ${index}`);
        return deployment.inHost((one) => one.terminateThread(index));
      }
      case 'wipe node':
        if (this.hasMovedData) return;
        this.hasMovedData = true;
        return onNodes((one) => one.wipeNode(node), restart);
      case 'change ring':
        return this.changeRing(random.pick(all));
      case 'pause process':
        return this.pause(random.pick(all), durationMs);
      case 'kill client':
      case 'close client':
        return client && this.end(kind, client);
      case 'kill host':
      case 'close host':
        // A paused client notices the failover late.
        if (host && client && random.chance(PAUSED_CLIENT_RATE))
          this.track(this.pause(client, durationMs));
        return host && this.impair(node, durationMs, rate, () => this.end(kind, host));
      case 'hand over':
        return host && this.idle(host, durationMs);
      case 'lose power':
        if (mortal.length < all.length) return;
        return this.impair(node, durationMs, rate, () => {
          this.announce(kind, 'all processes');
          for (const application of all) deployment.kill(application);
          deployment.machine.losePower(random);
        });
    }
  }

  private announce(kind: FaultKind, detail: string): void {
    this.options.log(`${kind}: ${detail}`);
    this.options.onInjected(kind);
  }

  private end(kind: FaultKind, application: Application): void | Promise<void> {
    const { deployment } = this.options;
    this.announce(kind, application.process.name);
    return kind.startsWith('close') ? deployment.close(application) : deployment.kill(application);
  }

  private async pause({ process }: Application, durationMs: number): Promise<void> {
    const { deployment } = this.options;
    this.announce('pause process', `${process.name}, for ${durationMs} ms`);
    process.pause();
    await deployment.sleep(durationMs);
    process.resume();
    deployment.resumedMs = deployment.clock.nowMs;
  }

  /** A process that has taken over as the host hands that role on when it seems to have no work. */
  private async idle({ process }: Application, durationMs: number): Promise<void> {
    this.announce('hand over', process.name);
    process.isIdle = true;
    await this.options.deployment.sleep(FAULT_MS_MAX + durationMs);
    process.isIdle = false;
  }

  /** Ends a host. With the given probability, the next one starts with a node down or frozen. */
  private async impair(
    node: ActorAddress,
    durationMs: number,
    rate: number,
    end: () => void | Promise<void>,
  ): Promise<void> {
    const { deployment, random, log } = this.options;
    const id = deployment.ring.members.find(({ address }) => address === node)?.id;
    const isImpaired = this.frozen !== null || deployment.unavailableDisks.size > 0;
    if (id === undefined || isImpaired || !random.chance(rate)) return end();
    const isFrozen = random.chance(0.3);
    log(`the next host finds node ${node} ${isFrozen ? 'frozen' : 'down'}`);
    if (isFrozen) this.frozen = node;
    else deployment.unavailableDisks.add(id);
    await end();
    await deployment.sleep(FAULT_MS_MAX + durationMs);
    this.frozen = null;
    deployment.unavailableDisks.clear();
    await deployment.inHost((host) =>
      host.isUp(node) ? host.resumeNode(node) : host.restartNode(node),
    );
  }

  /**
   * Adds, removes or replaces a node from any process. The change continues by itself once it is committed. The
   * host may crash soon afterward, and the next one then starts with a node down or frozen.
   */
  private async changeRing({ process, cluster }: Application): Promise<void> {
    const { deployment, random } = this.options;
    if (this.hasMovedData || cluster === null) return;
    this.hasMovedData = true;
    await sleepIn(deployment.machine.loop, process, 0);
    const leaving = random.chance(0.6) ? random.pick(cluster.nodeIds) : null;
    const joining = !leaving || cluster.nodeIds.length <= 3 || random.chance(0.3) ? 'added' : null;
    this.announce('change ring', `${process.name}, joining: ${joining}, leaving: ${leaving}`);
    const change = async () => {
      const plan = cluster.plan();
      if (joining !== null) plan.join(joining);
      if (leaving !== null) plan.leave(leaving);
      await plan.commit();
    };
    change().catch(ignoreExpected);
    if (!random.chance(RING_CRASH_RATE)) return;
    await deployment.sleep(random.int(RING_CRASH_MS_MAX));
    this.inject(random.pick(CRASHES), random.pick(deployment.ring.members).address);
  }
}

function downNodesOf(host: ThreadHost): ActorAddress[] {
  return host.nodes.map(({ address }) => address).filter((node) => !host.isUp(node));
}
