/**
 * Looks after a cluster that is on several disks: stops the nodes of a folder that cannot be used and
 * starts them when it is back, notes how far all nodes have got, and says when writes are on one disk only.
 * A cluster in one folder has no timer here.
 *
 * Invariants:
 * 1. Clients hear that a disk is excused only after the other disk has saved that it is alone.
 * 2. Nothing here waits for a thread, because one may hang with its disk.
 * 3. The `disks` event never reports `two` while `cluster.disks()` reports `isOnOneDisk`.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { queueMicrotask } from '../../lib/core/base/time.ts';
import { quote } from '../../lib/core/errors.ts';
import { diskOf } from '../../lib/core/ring/disks.ts';
import type { Ring } from '../../lib/core/ring/ring.ts';
import type { NodeCondition } from '../../lib/core/runtime/disk-redundancy.ts';
import type { DiskReport, FolderReport, HostEvent } from '../../lib/core/runtime/host.ts';
import { FIRST_DISK } from '../directory/directory-layout.ts';
import { clearTimeout, type HostTimer, hostTime, setTimeout } from '../system/host-time.ts';
import { canHaveAllWrites } from './first-start.ts';
import type { HostedNode, HostParts } from './host-state.ts';
import type { NodeSupervisor } from './node-supervisor.ts';
import { isThreadGone, type Thread } from './thread-fleet.ts';

/** Between two looks at the folders and the nodes. */
const CHECK_INTERVAL_MS = 500;

/** Between two notes of progress. Each is a sync on every disk. If a folder is set back by less, only the other nodes notice. */
const SAVE_PROGRESS_MS = 5000;

/** A closing cluster gives a disk this long to catch up. Programs that run only briefly would never be on two again. */
const CATCH_UP_MS_MAX = 6000;
const CATCH_UP_POLL_MS = 100;

type DirectoryStatus = Pick<Extract<HostEvent, { type: 'folder' }>, 'status' | 'detail'>;

interface HostDisksOptions extends HostParts {
  readonly supervisor: NodeSupervisor;
  readonly ring: () => Ring;
  /** Called when a node that is down is excused, or no longer. */
  readonly onExclusionChange: (address: ActorAddress) => void;
}

export class HostDisks {
  private readonly options: HostDisksOptions;
  private timer: HostTimer | null = null;
  private isCheckDue = false;
  /** The threads that have been asked about their nodes, and have not answered yet. */
  private readonly polledThreads = new Set<Thread>();
  private progressSavedMs = hostTime.nowMs;
  /** The node of the last event about one disk; `null` once all was on two again. */
  private oneDiskNode: ActorAddress | null = null;
  /** True if all nodes have caught up since that event, but their directories share a disk. */
  private isTwoWithheld = false;

  constructor(options: HostDisksOptions) {
    this.options = options;
    options.directory.directories.listener = (folder) => this.onDirectoryStatus(folder);
  }

  /** A backup has one folder, and yet the disks of its original. */
  private get hasDisks(): boolean {
    const { directory, ring, phase } = this.options;
    if (phase.current !== 'open') return false;
    return (
      directory.directories.areSeveral || ring().members.some((member) => diskOf(member) !== null)
    );
  }

  /** Call this when the nodes have started, and when a node was added. */
  async begin(): Promise<void> {
    if (!this.hasDisks || this.timer !== null) return;
    const { directories } = this.options.directory;
    for (const folder of directories.reports)
      if (folder.status !== 'ok') this.emitDirectoryEvent(folder);
    for (const folder of directories.reports) this.warnOfDivergence(folder);
    this.warnOfSharing(this.options.directory.isNew);
    this.timer = setTimeout(this.onTimer, CHECK_INTERVAL_MS).unref();
    await this.checkRedundancy();
    await directories.saved();
  }

  /** True from {@link begin} on, if there are disks to look after. */
  get isActive(): boolean {
    return this.timer !== null;
  }

  stop(): void {
    if (this.timer !== null) clearTimeout(this.timer);
    this.timer = null;
  }

  /** Stops, lets a disk that is back catch up, and notes the last progress of the nodes. Call this before they are closed. */
  async end(): Promise<void> {
    this.stop();
    const { threads, supervisor, directory } = this.options;
    const endMs = hostTime.nowMs + CATCH_UP_MS_MAX;
    for (;;) {
      const responses = Promise.all(threads.running.map((thread) => this.pollThread(thread)));
      await Promise.race([responses, hostTime.sleep(CHECK_INTERVAL_MS, true)]);
      this.updateRedundancy();
      const mayCatchUp = this.conditions().every(({ stats }) => stats?.isReadOnly === false);
      const isAwaited = mayCatchUp && this.report().sinceMs !== null;
      if (!isAwaited || hostTime.nowMs >= endMs) break;
      await hostTime.sleep(CATCH_UP_POLL_MS);
    }
    supervisor.saveProgress();
    await directory.directories.saved();
  }

  /** Call this when a node has gone down or come up. */
  onStatus(): void {
    if (this.timer === null || this.isCheckDue) return;
    this.isCheckDue = true;
    // The nodes of a thread go down in one step, and must do so in one look.
    queueMicrotask(() => {
      this.isCheckDue = false;
      void this.options.directory.directories.saved();
      void this.checkRedundancy();
    });
  }

  private readonly onTimer = (): void => {
    const { directory, threads, supervisor, phase } = this.options;
    if (phase.current !== 'open') return;
    this.timer = setTimeout(this.onTimer, CHECK_INTERVAL_MS).unref();
    const isDue = hostTime.nowMs >= this.progressSavedMs + SAVE_PROGRESS_MS;
    if (isDue) this.progressSavedMs = hostTime.nowMs;
    // A thread may be silent because a disk hangs, and a write shows which.
    if (isDue && this.polledThreads.size > 0) directory.directories.changeIfPossible({});
    else if (isDue) supervisor.saveProgress();
    void directory.directories.saved();
    for (const thread of threads.running)
      void this.pollThread(thread).then(() => this.checkRedundancy());
  };

  private async pollThread(thread: Thread): Promise<void> {
    if (this.polledThreads.has(thread)) return;
    this.polledThreads.add(thread);
    try {
      for (const state of await thread.control.call('nodeStates')) {
        const node = this.options.nodes.find(state.address);
        if (node?.life !== state.life) continue;
        const isNews = state.hasForgotten && node.lastState?.hasForgotten !== true;
        node.lastState = state;
        if (isNews) this.emitRollback(state.address, node);
      }
    } catch (error) {
      if (!isThreadGone(error)) throw error;
    } finally {
      this.polledThreads.delete(thread);
    }
  }

  /** A folder that was set back to a time after the last note looks sound when its nodes start. */
  private emitRollback(member: ActorAddress, { id }: HostedNode): void {
    const { directory, onEvent } = this.options;
    const detail = `${quote(directory.directories.pathOf(id))}: the store is older than the state that other nodes last saw`;
    onEvent({ type: 'store', member, status: 'rolled-back', detail });
  }

  // -------------------------------------------------------------------------------- one disk or two

  private async checkRedundancy(): Promise<void> {
    if (!this.hasDisks) return;
    const { redundancy, directory } = this.options;
    const { directories } = directory;
    this.updateRedundancy();
    const disk = redundancy.excludableDisk;
    for (const [address, node, own] of this.members()) {
      if (!node.isExcluded || own === disk) continue;
      node.isExcluded = false;
      this.options.onExclusionChange(address);
    }
    if (disk === null || this.nodesToExclude(disk).length === 0) return;
    const { revision } = directories.cluster;
    await directories.saved(disk);
    const others = this.members().filter(([, , own]) => own !== disk);
    const isSaved = others.every(([, { id }]) => directories.hasRevision(id, revision));
    if (isSaved && this.hasDisks && redundancy.excludableDisk === disk) this.exclude(disk);
  }

  private updateRedundancy(): void {
    const { redundancy, directory } = this.options;
    const { directories } = directory;
    redundancy.update(this.conditions(), Math.floor(hostTime.wallMs));
    if (redundancy.state !== directories.cluster.cover)
      directories.changeIfPossible({ cover: redundancy.state });
    this.emitRedundancyChange();
  }

  private exclude(disk: string): void {
    const { supervisor, onExclusionChange } = this.options;
    for (const [address, node] of this.nodesToExclude(disk)) {
      node.isExcluded = true;
      // A node on a full disk would answer reads with what is outdated.
      if (node.state === 'up')
        void supervisor.stopForDisk(
          address,
          "the node's disk is not accepting writes, so the cluster continues on the other disk",
        );
      onExclusionChange(address);
    }
  }

  private nodesToExclude(disk: string): [ActorAddress, HostedNode, string][] {
    // A node that is starting may not have been told that it is behind.
    const isUnavailable = ({ state, lastState, life, startingLife }: HostedNode) =>
      state === 'up' ? lastState!.isReadOnly : life !== startingLife;
    return this.members().filter(
      ([, node, own]) => own === disk && !node.isExcluded && isUnavailable(node),
    );
  }

  /** The members of the ring in force, each with its disk. */
  private members(): [ActorAddress, HostedNode, string][] {
    const { ring, nodes } = this.options;
    return ring().members.flatMap((member): [ActorAddress, HostedNode, string][] => {
      const node = nodes.find(member.address);
      return node === undefined ? [] : [[member.address, node, diskOf(member) ?? FIRST_DISK]];
    });
  }

  private conditions(): NodeCondition[] {
    return this.members().map(([address, { state, lastState }, disk]) => ({
      address,
      disk,
      stats: state === 'up' ? lastState : null,
    }));
  }

  /** @throws {RingletError} RINGLET_DATADIR if a backup without the folders that are away would not open */
  checkMayBackUp(): void {
    const { config, directory, nodes, ring, redundancy } = this.options;
    const { there = [], away = [] } = Object.groupBy(nodes.entries, ([, { id }]) =>
      directory.directories.isReadable(id) ? 'there' : 'away',
    );
    const addresses = there.map(([address]) => address);
    if (
      away.length === 0 ||
      canHaveAllWrites(ring(), config.replication, addresses, redundancy.state)
    )
      return;
    throw directory.directories.errorOf(away[0]![1].id);
  }

  report(): DiskReport {
    const { directory, redundancy } = this.options;
    const directories = directory.directories.reports;
    const used = new Set(
      directories.filter(({ nodes }) => nodes.length > 0).map(({ disk }) => disk),
    );
    const ringDisks = new Set(this.members().map(([, , disk]) => disk));
    const isSingle = Math.min(used.size, ringDisks.size, this.options.config.replication.n) < 2;
    const risks = [
      ...redundancy.state.alone,
      ...(redundancy.catchingUp === null ? [] : [redundancy.catchingUp]),
    ];
    const times = isSingle ? [] : risks.map(({ sinceMs }) => sinceMs);
    const sinceMs = times.length === 0 ? null : Math.min(...times);
    const isShared = directory.directories.onSameDevice.size > 0;
    return { folders: directories, isOnOneDisk: isSingle || isShared || sinceMs !== null, sinceMs };
  }

  private emitRedundancyChange(): void {
    const { redundancy, directory, onEvent } = this.options;
    const [alone] = redundancy.state.alone;
    const isOnOne = alone !== undefined || redundancy.catchingUp !== null;
    if (isOnOne) this.isTwoWithheld = false;
    if (isOnOne === (this.oneDiskNode !== null) || !directory.directories.areSeveral) return;
    if (!isOnOne && this.report().isOnOneDisk) {
      // This tells an operator who is waiting for `two` why it does not arrive.
      if (!this.isTwoWithheld) this.warnOfSharing(false);
      this.isTwoWithheld = true;
      return;
    }
    const members = this.members();
    const isMeant = ([address, , disk]: (typeof members)[number]) =>
      alone === undefined
        ? address === (this.oneDiskNode ?? redundancy.catchingUp?.address)
        : disk === alone.disk;
    const [member, node] = members.find(isMeant) ?? members[0] ?? [];
    if (member === undefined || node === undefined) return;
    this.oneDiskNode = isOnOne ? member : null;
    const folder = directory.directories.pathOf(node.id);
    const risk =
      alone === undefined
        ? `writes may exist on only one disk until ${quote(folder)} has caught up`
        : `writes may exist only on the disk of ${quote(folder)}`;
    const detail = isOnOne ? risk : 'all writes are on two disks again';
    onEvent({ type: 'disks', member, folder, status: isOnOne ? 'one' : 'two', detail });
  }

  // -------------------------------------------------------------------------------- folders

  private async onDirectoryStatus(folder: FolderReport): Promise<void> {
    if (this.timer === null) return;
    const { config, directory, nodes, supervisor } = this.options;
    this.emitDirectoryEvent(folder);
    this.warnOfDivergence(folder);
    const own = nodes.entries.filter(([, { id }]) => folder.nodes.includes(id));
    if (directory.directories.isUsable(folder.nodes[0]!)) {
      const stopped = own.filter(([, { state }]) => state === 'down' && config.restartNodes);
      for (const [address] of stopped) supervisor.startInBackground(address);
      return;
    }
    const reason = `${quote(folder.path)}: ${folder.detail}`;
    const running = own.filter(([, { state }]) => state !== 'killed');
    await Promise.all(running.map(([address]) => supervisor.stopForDisk(address, reason)));
  }

  private emitDirectoryEvent(
    folder: FolderReport,
    { status, detail }: DirectoryStatus = folder,
  ): void {
    const [member] =
      this.options.nodes.entries.find(([, { id }]) => folder.nodes.includes(id)) ?? [];
    if (member === undefined) return;
    this.options.onEvent({ type: 'folder', member, folder: folder.path, status, detail });
  }

  private warnOfDivergence(folder: FolderReport): void {
    if (!this.options.directory.directories.takeDiverged(folder.nodes[0] ?? '')) return;
    const detail =
      'this disk and another one each accepted writes while the other was unavailable; an item that was changed on both keeps only one of the two values';
    this.emitDirectoryEvent(folder, { status: 'diverged', detail });
  }

  /** Either may be what the user wants, or a mistake in a path. */
  private warnOfSharing(isNew: boolean): void {
    const { directories } = this.options.directory;
    const { onSameDevice } = directories;
    for (const folder of directories.reports) {
      const warn = (detail: string) =>
        this.emitDirectoryEvent(folder, { status: 'shared', detail });
      const near = onSameDevice.get(folder.path);
      if (near !== undefined)
        warn(`the directory is on the same disk as ${quote(near)}, so both would be lost together`);
      if (isNew && folder.nodes.length > 1)
        warn(
          `nodes ${folder.nodes.join(', ')} share this directory, so they would be lost together`,
        );
    }
  }
}
