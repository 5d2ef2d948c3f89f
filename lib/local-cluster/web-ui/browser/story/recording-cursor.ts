/**
 * A cursor over the recording of a simulated run. It reconstructs the cluster's state at a chosen
 * moment, in the form that the timeline page displays.
 */
import type { RecordKey } from '../../../../core/base/address.ts';
import { describeAddress, describeKey } from '../../../../sim/internal.ts';
import { findCutOff } from '../../link-watch.ts';
import { findSides } from '../../topology.ts';
import type { ClusterView, LinkView, NodeView } from '../../view.ts';
import type { Entry, FaultSpan, Recording, WriteView } from './recording.ts';
import { CORRUPT_REPLICA, type KeyLocation, RunState } from './run-state.ts';

/** The contents of a key's replica on one node, as display text. */
export interface ReplicaSummary {
  readonly node: string;
  readonly text: string;
}

export interface KeyView {
  readonly key: string;
  /** The key's replicas, in the order of its preference list. */
  readonly replicas: readonly ReplicaSummary[];
}

/** The window of virtual time over which a node's message rate is measured. */
const LOAD_MS = 100;
const LINKS_NODE_COUNT_MAX = 10;

/**
 * Seeks through a recording. Moving forward applies only the new changes, while moving back replays
 * from the start.
 */
export class RecordingCursor {
  readonly recording: Recording;
  index = -1;
  private state = new RunState();
  private changeCount = 0;
  /** The workload's writes, indexed by key and dot. */
  private readonly writes: ReadonlyMap<string, WriteView>;

  constructor(recording: Recording) {
    this.recording = recording;
    this.writes = new Map(recording.writes.map((write) => [`${write.key} ${write.dot}`, write]));
  }

  goTo(index: number): void {
    const { changes, moments } = this.recording;
    const { changeCount } = moments[index]!;
    if (changeCount < this.changeCount) {
      this.state = new RunState();
      this.changeCount = 0;
    }
    while (this.changeCount < changeCount) this.state.apply(changes[this.changeCount++]!);
    this.index = index;
  }

  get timeMs(): number {
    return this.recording.moments[this.index]!.timeMs;
  }

  /** The faults that are active at the current moment, newest first. */
  get faults(): readonly FaultSpan[] {
    const { faults } = this.recording;
    return faults.filter(({ from, to }) => from <= this.index && this.index < to).reverse();
  }

  /** The simulation's log entries at the cursor's position, excluding client requests. */
  get entries(): readonly Entry[] {
    return this.entriesOf(this.index, this.index).filter(({ kind }) => kind !== 'request');
  }

  /**
   * Returns the latest responses to clients, newest first. `isNow` marks the responses at the
   * cursor's position.
   */
  latestRequests(countMax: number): { text: string; isNow: boolean }[] {
    const { entries, moments } = this.recording;
    const start = moments[this.index - 1]?.entryCount ?? 0;
    const found = [];
    for (let at = moments[this.index]!.entryCount - 1; at >= 0 && found.length < countMax; at--) {
      const { kind, text } = entries[at]!;
      if (kind === 'request') found.push({ text, isNow: at >= start });
    }
    return found;
  }

  /** Counts the writes that have finished with the given outcome by the current moment. */
  countWrites(outcome: WriteView['outcome']): number {
    const { timeMs } = this;
    const { writes } = this.recording;
    return writes.filter((write) => write.outcome === outcome && write.endedMs <= timeMs).length;
  }

  private entriesOf(first: number, last: number): readonly Entry[] {
    const { entries, moments } = this.recording;
    return entries.slice(moments[first - 1]?.entryCount ?? 0, moments[last]!.entryCount);
  }

  // ------------------------------------------------- Comparing the replicas of each key

  /**
   * The keys whose replicas differ between nodes that are up. The key of an invariant violation
   * comes first.
   */
  get differingKeys(): KeyView[] {
    const { keys, report } = this.recording;
    const isFailed = ({ key }: KeyView) => report.violation?.message.startsWith(`${key}:`) === true;
    return keys
      .filter((keyLocation) => this.isDiffering(keyLocation))
      .map((keyLocation) => ({
        key: describeKey(keyLocation.key),
        replicas: this.replicasOf(keyLocation),
      }))
      .sort((a, b) => Number(isFailed(b)) - Number(isFailed(a)));
  }

  private isDiffering(keyLocation: KeyLocation): boolean {
    const replicas = this.state.replicas.get(keyLocation.key);
    if (replicas === undefined) return false;
    const running = this.ownersOf(keyLocation).filter((node) => this.isUp(node));
    return new Set(running.map((node) => replicas.get(node))).size > 1;
  }

  private replicasOf(keyLocation: KeyLocation): ReplicaSummary[] {
    return this.ownersOf(keyLocation).map((node) => {
      const held = this.state.replicas.get(keyLocation.key)?.get(node);
      const text = this.isUp(node) ? this.describeReplica(keyLocation.key, held) : 'down';
      return { node: describeAddress(node as Parameters<typeof describeAddress>[0]), text };
    });
  }

  private ownersOf({ partition, n }: KeyLocation): readonly number[] {
    return this.state.owners[partition]?.slice(0, n) ?? [];
  }

  private isUp(node: number): boolean {
    return (this.state.nodes.get(node)?.state ?? 'down') !== 'down';
  }

  private describeReplica(key: RecordKey, held: string | undefined): string {
    if (held === undefined || held === '') return 'no value';
    if (held === CORRUPT_REPLICA) return held;
    const name = describeKey(key);
    return held
      .split(' ')
      .map((sibling) => {
        const dot = sibling.replace('-', '');
        const write = this.writes.get(`${name} ${dot}`);
        const isEnded = write !== undefined && write.endedMs <= this.timeMs;
        const isAcknowledged = isEnded && write.outcome === 'ok';
        const what = sibling.startsWith('-') ? ' deleted' : '';
        return `${write?.name ?? dot}${what}${isAcknowledged ? ' ✓' : ''}`;
      })
      .join(', ');
  }

  // ------------------------------------------------- Building the view for the ring diagram

  /** The cluster's state at the cursor's position, in the form that the ring diagram draws. */
  get cluster(): ClusterView {
    const { nodes, owners } = this.state;
    const { n, r, w } = this.recording.report.plan;
    const idOf = (node: number) => nodes.get(node)?.id ?? '';
    const counts = this.countMessages();
    const { links, cut } = this;
    const running = [...nodes.values()]
      .filter(({ state }) => state === 'running')
      .map(({ id }) => id);
    const cutOff = findCutOff(running, links);
    const viewOf = (node: number): NodeView => {
      const view = this.viewNode(node, counts);
      return { ...view, isCutOff: cutOff.has(view.id) };
    };
    return {
      replication: { n, r, w },
      nodes: [...nodes.keys()].sort((a, b) => a - b).map(viewOf),
      owners: owners.map((list) => list.map(idOf)),
      zones: [],
      zoneLatencyMs: 0,
      sides: findSides([...nodes.keys()], (from, to) => cut.has(`${from} ${to}`)).map((side) =>
        side.map(idOf),
      ),
      awaited: [],
      links,
      requests: null,
      journal: null,
    };
  }

  private viewNode(node: number, counts: ReadonlyMap<number, number>): Omit<NodeView, 'isCutOff'> {
    const { nodes, replicas } = this.state;
    const { id, state, hintCount, hintsFor } = nodes.get(node)!;
    return {
      id,
      state,
      messagesPerSecond: (counts.get(node) ?? 0) * (1000 / LOAD_MS),
      waitingCount: 0,
      recordCount: [...replicas.values()].filter((ofKey) => ofKey.has(node)).length,
      hintCount,
      hintsFor: hintsFor.flatMap((target) => nodes.get(target)?.id ?? []),
      transfers: [],
    };
  }

  /** The directed links that let no message through. */
  private get cut(): ReadonlySet<string> {
    return new Set(this.state.linkFaults.flatMap(({ cut }) => cut.map(([a, b]) => `${a} ${b}`)));
  }

  /**
   * The links between nodes that are up. For a large cluster, only the broken links are included.
   */
  private get links(): LinkView[] {
    const { nodes } = this.state;
    const { cut } = this;
    const living = [...nodes].filter(([, { state }]) => state !== 'down');
    return living.flatMap(([a, { id }], index) =>
      living.slice(index + 1).flatMap(([b, other]) => {
        const isCut = cut.has(`${a} ${b}`) || cut.has(`${b} ${a}`);
        const isShown = isCut || living.length <= LINKS_NODE_COUNT_MAX;
        return isShown
          ? [{ nodes: [id, other.id], isCut, isSlow: false, replyMs: 0, loss: 0 } as const]
          : [];
      }),
    );
  }

  /** Counts the messages that were sent to each node during the last `LOAD_MS`. */
  private countMessages(): Map<number, number> {
    const { moments } = this.recording;
    let first = this.index;
    while (first > 0 && moments[first - 1]!.timeMs > this.timeMs - LOAD_MS) first--;
    const counts = new Map<number, number>();
    for (const { kind, link } of this.entriesOf(first, this.index)) {
      if (kind !== 'message' || link === null) continue;
      const [, target] = link;
      counts.set(target, (counts.get(target) ?? 0) + 1);
    }
    return counts;
  }
}
