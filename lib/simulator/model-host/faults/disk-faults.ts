/**
 * Fault injection for the disks of individual nodes. The nemesis wipes, corrupts, fills and slows
 * down disks, and replaces their files with old or foreign ones. It consults the fault model before
 * any fault that destroys acknowledged data.
 *
 * Invariant: a node rejects a store that belongs to another node.
 */
import type { ActorAddress } from '../../../core/base/address.ts';
import { isRingletError, messageOf } from '../../../core/errors.ts';
import { describeAddress } from '../../../core/protocol/describe.ts';
import type { CommitFailure } from '../../shared/disk/disk-failures.ts';
import type { NodeEvent } from '../world/observers.ts';
import type { FaultScope } from './fault-scope.ts';

export class DiskFaults {
  private readonly scope: FaultScope;
  /** The nodes that have an injected commit failure which has not triggered yet. */
  private readonly armed = new Map<ActorAddress, CommitFailure>();
  /**
   * The nodes that are down and have lost commits. Such a node can detect the loss only from its
   * high-water mark (the separately stored number of the last commit). The mark is not fsynced, so
   * a power loss could revert the mark and hide the loss. Ringlet does not claim to tolerate that,
   * so no power loss is injected while this set has members.
   */
  private readonly rolledBack = new Set<ActorAddress>();

  constructor(scope: FaultScope) {
    this.scope = scope;
  }

  /**
   * Forgets the injected commit failures that have not triggered yet, because healing all faults
   * cancels them.
   */
  onHealed(): void {
    this.armed.clear();
  }

  /**
   * Handles a node's start or stop. It runs inside an observer callback, so it must not call back
   * into the simulation.
   */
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

  /** Stops a random node, and wipes its disk or corrupts its write-ahead log or metadata. */
  breakDisk(kind: 'wipe' | 'rot-journal' | 'rot-meta'): void {
    const node = this.scope.pickDegradable();
    if (node === null) return;
    const { world, random } = this.scope;
    // The log is not corrupted while the node may have writes that it has replicated but not
    // fsynced. If it lost them, it could reuse their version IDs (dots).
    if (kind === 'rot-journal' && (!world.isUp(node) || world.cell(node).awaitsFsync)) return;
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
   * Replaces a node's store with an older snapshot, like an administrator who restores a backup.
   * The high-water mark (the separately stored number of the last commit) keeps its current value.
   */
  restore(): void {
    const { world } = this.scope;
    const { model } = this.scope;
    const node = this.scope.pickUp();
    // No snapshot is taken while the node may have writes that it has replicated but not fsynced.
    // If a power loss then discarded those writes, the node could reuse their version IDs (dots).
    if (node === null || world.cell(node).awaitsFsync) return;
    const disk = world.disk(node);
    const image = disk.takeImage();
    const imageCount = disk.commitCount;
    this.scope.schedule(this.scope.durationMs(), () => {
      // The restore is skipped unless the disk has fsynced a commit since the snapshot. A real
      // backup would never be so recent that it lacks only unsynced commits.
      if (!world.isUp(node) || !model.mayDegrade(node) || disk.durableCount <= imageCount) return;
      world.crash(node, 'restore');
      this.rolledBack.add(node);
      model.recordDegraded(node);
      this.scope.recordFault('restore', describeAddress(node));
      disk.putBack(image, 'file');
    });
  }

  /**
   * Starts a node on a copy of another node's directory and checks that the node rejects it. The
   * node's own files are restored afterward.
   */
  clone(): void {
    const { scope } = this;
    const { world, random } = scope;
    const [node, other] = random.shuffle(world.nodes);
    if (node === undefined || other === undefined) return;
    this.scope.stopIfUp(node, 'clone');
    const own = world.disk(node).takeImage();
    const foreign = world.disk(other).takeImage();
    if (foreign.file === null || foreign.file.isDamaged) return;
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
    if (plan.durability === 'full') model.recordPowerLoss();
    else model.recordRollback(world.nodes);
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

  /** Slows down the fsyncs of a random node. */
  slowDisk(): void {
    const { plan } = this.scope;
    const node = this.scope.pickUp();
    if (node === null || plan.durability !== 'full') return;
    const syncMs = 5 + this.scope.random.int(300);
    this.scope.recordFault('slow-disk', `${describeAddress(node)}, ${syncMs} ms per fsync`);
    this.scope.world.slowDisk(node, syncMs);
    this.scope.schedule(this.scope.durationMs(), () => this.scope.world.slowDisk(node, 0));
  }
}
