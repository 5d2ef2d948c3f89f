/** Runs a workload of the bulk run in the simulator's own host, with one process at a time. */

import type { ActorAddress } from '../../../lib/core/base/address.ts';
import type { HostTime } from '../../../lib/core/base/time.ts';
import type { Ring } from '../../../lib/core/ring/ring.ts';
import { MapMetadata } from '../../../lib/recovery/map-metadata.ts';
import {
  isEqualEverywhere,
  storedKeys,
} from '../../../lib/simulator/model-host/world/stored-keys.ts';
import type { World } from '../../../lib/simulator/model-host/world/world.ts';
import { Deployment, type NodeFaults } from './deployment.ts';
import { WorldProcess, type WorldProcessOptions } from './world-process.ts';

interface WorldDeploymentOptions extends Omit<WorldProcessOptions, 'onClient' | 'onStaged'> {
  /**
   * True to use the caches even during the faults that normally rule them out, as a real client does
   * until it notices a fault. The results must still be correct.
   */
  readonly ignoresFaults: boolean;
  readonly log: (line: string) => void;
}

/** The fraction of the nodes that restart with the process. The fault injector restarts the rest later. */
const RESTART_RATE = 0.8;

export class WorldDeployment extends Deployment {
  readonly clock: HostTime;
  /** No timer may be needed to settle the calls. */
  readonly closeMsMax = 1;
  process: WorldProcess;
  private readonly options: WorldDeploymentOptions;
  private setBackMs = 0;

  constructor(options: WorldDeploymentOptions) {
    super();
    const { time } = options;
    this.options = options;
    this.clock = Object.create(time, { wallMs: { get: () => time.wallMs - this.setBackMs } });
    this.process = this.startProcess();
  }

  get ring(): Ring {
    return this.options.recorded.world.ring;
  }

  get upNodes(): readonly ActorAddress[] {
    return this.act((world) => world.nodes.filter((node) => world.isUp(node)));
  }

  get areAllNodesUp(): boolean {
    return this.act((world) => world.nodes.every((node) => world.isUp(node)));
  }

  get isSettled(): boolean {
    return this.process.sequencer.isSettled;
  }

  get isRingSettled(): boolean {
    return this.act((world) => world.isRingSettled);
  }

  /** True if all nodes are up, and have nothing left to repair. */
  get areReplicasEqual(): boolean {
    return this.act(
      (world) =>
        world.isRingSettled &&
        world.nodes.every((node) => world.isUp(node)) &&
        storedKeys(world).every((stored) => isEqualEverywhere(world, stored)),
    );
  }

  get collectedExpiryMs(): number {
    return this.options.recorded.world.clients[0]!.collectedExpiryMs;
  }

  async enter(): Promise<WorldProcess> {
    return this.process;
  }

  readonly reserve = this.enter;

  /** Crashes the process together with its nodes. */
  crash(missing?: ActorAddress | null): void {
    const { random, log, probe } = this.options;
    const nodes = this.upNodes;
    log('the process crashes');
    probe?.sometimes('bulk: a process crashes with deferred writes', this.hasDeferredWrites);
    this.process.kill();
    this.onSequencerExit();
    this.act((world) => {
      world.killProcess();
      for (const node of nodes)
        if (missing === undefined ? random.chance(RESTART_RATE) : node !== missing)
          world.restart(node);
    });
    this.process = this.startProcess();
  }

  /** Runs the offline step of `ringlet recover`, and starts another process. All nodes must be up. */
  recover(): void {
    this.act((world) => {
      const stores = new Map(world.nodes.map((node) => [world.nameOf(node), world.store(node)]));
      const metadata = new MapMetadata(world.ring, stores);
      metadata.resetIndexes(() => true);
      metadata.restoreReservation();
    });
    // No node runs a turn before it is restarted, so the stores were as good as closed.
    this.crash(null);
  }

  setClockBack(setBackMs: number): void {
    this.setBackMs = setBackMs;
  }

  async inject(act: (faults: NodeFaults) => void): Promise<void> {
    this.act(act);
  }

  private act<Result>(act: (world: World) => Result): Result {
    let result!: Result;
    this.options.recorded.act(({ world }) => {
      result = act(world);
    });
    return result;
  }

  private startProcess(): WorldProcess {
    const started: WorldProcess = new WorldProcess({
      ...this.options,
      time: this.clock,
      onClient: (client) => {
        if (this.options.ignoresFaults)
          Object.assign(client, { mayRecall: () => true, mayRecallRange: () => true });
        this.onSequencerStart(client, () => started.sequencer);
      },
      onStaged: (...change) => {
        if (this.process === started) this.onStaged(...change);
      },
    });
    return started;
  }
}
