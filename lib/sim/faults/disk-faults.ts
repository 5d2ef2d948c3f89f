/**
 * The faults of disks. The nemesis wipes, damages, fills and slows them, and puts old or foreign
 * files on them. Where a fault takes something that a node had promised to keep, the fault model is
 * asked first.
 *
 * Invariant: a node refuses a store that belongs to another node.
 */
import type { ActorAddress } from '../../core/base/address.ts';
import { isRingletError, messageOf } from '../../core/errors.ts';
import { describeAddress } from '../../core/protocol/describe.ts';
import type { CommitFailure } from '../disk/disk-failures.ts';
import type { NodeEvent } from '../world/observers.ts';
import type { FaultScope } from './fault-scope.ts';

export class DiskFaults {
  private readonly scope: FaultScope;
  /** Disks that were told to fail a commit and have not done so yet. */
  private readonly armed = new Map<ActorAddress, CommitFailure>();
  /**
   * Nodes that are down and have lost commits, which only their high-water mark can tell them. The
   * mark is not synced, so a loss of power could take it back as well. Then no node could notice
   * the loss: the fault model leaves this out.
   */
  private readonly rolledBack = new Set<ActorAddress>();

  constructor(scope: FaultScope) {
    this.scope = scope;
  }

  /** Disks fail no commit any more. */
  onHealed(): void {
    this.armed.clear();
  }

  /** Called while the world announces the event, so it must not call the world. */
  onNode(event: NodeEvent): void {
    if (event.type === 'started') this.rolledBack.delete(event.node);
    if (event.type !== 'stopped' || !event.isFailure) return;
    const armed = this.armed.get(event.node);
    if (armed === undefined || this.scope.world.disk(event.node).isFull) return;
    this.armed.delete(event.node);
    this.scope.count(armed);
  }

  failCommit(kind: CommitFailure): void {
    const node = this.scope.random.pick(this.scope.world.nodes);
    const count = this.scope.random.int(20);
    this.scope.log(`nemesis: ${kind} of ${describeAddress(node)} after ${count} more commits`);
    this.scope.world.disk(node).failCommit(count, kind);
    this.armed.set(node, kind);
  }

  /** Stops a node and takes something from its disk. */
  breakDisk(kind: 'wipe' | 'rot-journal' | 'rot-meta'): void {
    const node = this.scope.pickDegradable();
    if (node === null) return;
    const { world, random } = this.scope;
    // Copies of writes that are not synced yet have left already, as for `restore`.
    if (kind === 'rot-journal' && (!world.isUp(node) || world.cell(node).awaitsSync)) return;
    this.scope.stopIfUp(node, kind);
    const disk = world.disk(node);
    if (kind === 'rot-journal') {
      if (disk.rotJournal(random) === 0) return;
      this.scope.recordFault(kind, describeAddress(node));
      this.scope.model.recordDegraded(node);
      this.rolledBack.add(node);
      return;
    }
    this.scope.recordFault(kind, describeAddress(node));
    this.scope.model.recordDegraded(node);
    if (kind === 'wipe') disk.wipe(random.pick(['directory', 'directory', 'file']));
    else disk.rotMeta();
  }

  /**
   * Replaces a node's store by an older copy, as an administrator may do with a backup. The
   * high-water mark stays.
   */
  restore(): void {
    const { world } = this.scope;
    const { model } = this.scope;
    const node = this.scope.pickUp();
    // Copies of writes that are not synced yet have left already. The image would hold those
    // writes; if power then took them from the disk, their dots could be given out a second time.
    if (node === null || world.cell(node).awaitsSync) return;
    const disk = world.disk(node);
    const image = disk.takeImage();
    const imageCount = disk.commitCount;
    this.scope.schedule(this.scope.durationMs(), () => {
      // An image that lacks only commits that are not synced yet would be a moment old. No backup
      // is.
      if (!world.isUp(node) || !model.mayDegrade(node) || disk.durableCount <= imageCount) return;
      world.crash(node, 'restore');
      this.rolledBack.add(node);
      model.recordDegraded(node);
      this.scope.recordFault('restore', describeAddress(node));
      disk.putBack(image, 'file');
    });
  }

  /**
   * Starts a node once on a copy of another node's directory. The node must refuse it; then it gets
   * its own back.
   */
  clone(): void {
    const { scope } = this;
    const { world, random } = scope;
    const [node, other] = random.shuffle(world.nodes);
    if (node === undefined || other === undefined) return;
    this.scope.stopIfUp(node, 'clone');
    const own = world.disk(node).takeImage();
    const foreign = world.disk(other).takeImage();
    if (foreign.file === null || foreign.file.isCorrupt) return;
    this.scope.recordFault(
      'clone',
      `${describeAddress(node)} gets a copy of the data directory of ${describeAddress(other)}`,
    );
    world.disk(node).putBack(foreign);
    const { report, openError } = scope.open(node);
    if (!isRingletError(openError, 'RINGLET_DATADIR_FOREIGN')) {
      const names = `${describeAddress(node)} did not reject the data directory of ${describeAddress(other)} as foreign`;
      scope.onWrongOpen(`${names}: ${report?.status ?? messageOf(openError)}`);
    }
    if (!world.isUp(node)) world.disk(node).putBack(own);
  }

  losePower(): void {
    const { world, model, plan } = this.scope;
    if (this.rolledBack.size > 0) return;
    this.scope.recordFault('power-loss', 'all nodes');
    world.losePower();
    if (plan.durability === 'full') {
      model.recordPowerLoss();
      return;
    }
    for (const node of world.nodes) model.recordDegraded(node);
  }

  rotRecord(kind: 'rot-record' | 'rot-hint'): void {
    const { scope } = this;
    const node = scope.pickDegradable();
    if (node === null) return;
    const space = kind === 'rot-record' ? 'records' : 'hints';
    const location = scope.world.disk(node).rotRecord(scope.random, space);
    if (location === null) return;
    scope.recordFault(kind, `${describeAddress(node)}, partition ${location.partition}`);
    scope.model.recordCorruption(node, location.partition);
  }

  fillDisk(): void {
    const node = this.scope.random.pick(this.scope.world.nodes);
    const durationMs = this.scope.durationMs();
    this.scope.recordFault('disk-full', `${describeAddress(node)} for ${durationMs} ms`);
    this.scope.world.disk(node).isFull = true;
    this.scope.schedule(durationMs, () => {
      this.scope.world.disk(node).isFull = false;
    });
  }

  /** A disk whose syncs take no time becomes slow only when its node starts again. */
  slowDisk(): void {
    const { plan } = this.scope;
    const node = this.scope.pickUp();
    if (node === null || plan.durability !== 'full') return;
    const syncMs = 5 + this.scope.random.int(300);
    this.scope.recordFault('slow-disk', `${describeAddress(node)}, ${syncMs} ms per fsync`);
    this.scope.world.slowDisk(node, syncMs);
    if (plan.syncMs === 0) this.scope.world.crash(node, 'its disk was replaced');
    this.scope.schedule(this.scope.durationMs(), () => this.scope.world.slowDisk(node, 0));
  }
}
