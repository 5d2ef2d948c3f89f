/**
 * Runs a seed and records its story: all that a page needs to show the run at any moment.
 *
 * A moment is an instant of virtual time at which something happened that is worth showing. Its state is the one that a run has
 * which breaks at the step after it. Heartbeats are left out, so that most of the slider is about what matters.
 *
 * Invariant: a recording is plain data, so that a worker can send it to its page.
 */
import type { ActorAddress, RecordKey } from '../../../core/base/address.ts';
import { problemOf } from '../../../core/errors.ts';
import type {
  CommittedPut,
  NodeEvent,
  VerdictEvent,
  Write,
  WriteOutcome,
} from '../../../sim/internal.ts';
import {
  describe,
  describeAddress,
  describeDot,
  describeKey,
  isHeartbeat,
  isQuiet,
  kindName,
  replicationFactorOf,
  watchSeed,
} from '../../../sim/internal.ts';
import type { Plan, SeedReport, World } from '../../../simulator.ts';
import { readLinkFaults } from './link-faults.ts';
import {
  type Change,
  conditionOf,
  type KeyPlace,
  type NodeState,
  RunState,
  readCopy,
  readNode,
  readOwners,
} from './run-state.ts';

export interface Moment {
  readonly timeMs: number;
  /** Steps of the run until then. */
  readonly step: number;
  /** Changes and entries until then. */
  readonly changeCount: number;
  readonly entryCount: number;
}

/** Something that happened. */
export interface Entry {
  /** `request`: what a client was told. `lost`: a message that did not arrive. */
  readonly kind: 'message' | 'lost' | 'request' | 'fault' | 'node';
  readonly text: string;
  /** The sender and the receiver of a message; `null` for other entries. */
  readonly link: readonly [source: ActorAddress, target: ActorAddress] | null;
}

/** A fault, and the moments at which it begins and ends. */
export interface FaultSpan {
  readonly text: string;
  readonly from: number;
  /** The first moment without it. */
  readonly to: number;
}

/** A write of the workload. */
export interface WriteView {
  /** Such as `w17`, as the stories of violations have it. */
  readonly name: string;
  readonly key: string;
  /** `null` if no node stored it. */
  readonly dot: string | null;
  readonly outcome: WriteOutcome;
  readonly endedMs: number;
}

export interface Recording {
  readonly report: SeedReport;
  readonly moments: readonly Moment[];
  readonly changes: readonly Change[];
  readonly entries: readonly Entry[];
  readonly faults: readonly FaultSpan[];
  readonly writes: readonly WriteView[];
  readonly keys: readonly KeyPlace[];
}

/** Runs a plan to its end. Takes little longer than the run alone. */
export function recordSeed(plan: Plan): Recording {
  const recorder = new Recorder();
  const report = watchSeed(plan, {
    observer: {
      onMessage: ({ source, target, message }) => {
        if (isQuiet(message)) return;
        const text = `${describeAddress(source)} → ${describeAddress(target)}  ${describe(message)}`;
        recorder.note({ kind: 'message', text, link: [source, target] });
      },
      onVerdict: (event) => recorder.noteVerdict(event),
      onCommitted: (node, puts) => recorder.noteCommit(node, puts),
      onNode: (event) => recorder.noteNode(event),
    },
    onWorld: (world) => recorder.follow(world),
    onPause: () => recorder.onPause(),
    onWrite: (write) => recorder.writes.push(write),
    trace: (line) => recorder.noteLine(line),
  });
  return recorder.finish(report);
}

class Recorder {
  readonly writes: Write[] = [];
  private world: World | null = null;
  /** The present instant, and the time of the latest entry. */
  private nowMs = 0;
  private entryMs = 0;
  private readonly state = new RunState();
  private readonly moments: Moment[] = [];
  private readonly changes: Change[] = [];
  private readonly entries: Entry[] = [];
  private readonly faults: FaultSpan[] = [];
  /** By text, the moment at which a fault began. */
  private inForce = new Map<string, number>();
  private readonly places = new Map<RecordKey, KeyPlace>();
  private readonly conditions = new Map<ActorAddress, number>();
  /** By node, the keys that it may hold otherwise than before. */
  private readonly touched = new Map<ActorAddress, Set<RecordKey>>();
  private ring: unknown = null;
  private links: unknown = null;
  /** A fault may have changed what disks hold. */
  private isAllTouched = false;

  follow(world: World): void {
    this.world = world;
  }

  note(entry: Entry): void {
    this.entryMs = this.world?.nowMs ?? 0;
    this.entries.push(entry);
  }

  /** Takes a line of the nemesis or of a session. */
  noteLine(line: string): void {
    // The line before says why.
    if (/^map: o\d+ failed$/.test(line)) return;
    const isRequest = /^(session|map)\b/.test(line);
    const text = line.replace(/^nemesis: /, '');
    this.note({ kind: isRequest ? 'request' : 'fault', text, link: null });
    this.isAllTouched ||= !isRequest;
  }

  noteVerdict({ source, target, kind, verdict }: VerdictEvent): void {
    if (verdict.type !== 'drop' || isHeartbeat(kind)) return;
    const name = `${describeAddress(source)} → ${describeAddress(target)}`;
    const text = `${name}  ${kindName(kind)} lost: ${verdict.reason}`;
    this.note({ kind: 'lost', text, link: [source, target] });
  }

  noteNode(event: NodeEvent): void {
    this.isAllTouched = true;
    const text = `${describeAddress(event.node)} ${describeEvent(event)}`;
    this.note({ kind: 'node', text, link: null });
  }

  noteCommit(node: ActorAddress, puts: readonly CommittedPut[]): void {
    const keys = this.touched.get(node) ?? new Set();
    this.touched.set(node, keys);
    for (const { space, partition, key, record } of puts) {
      if (space !== 'records') continue;
      keys.add(key);
      const n = record === null ? 1 : replicationFactorOf(record);
      if (n > (this.places.get(key)?.n ?? 0)) this.places.set(key, { key, partition, n });
    }
  }

  /** The world stands still. When its clock has moved on, the last instant is complete. */
  onPause(): void {
    const nowMs = this.world?.nowMs ?? 0;
    if (nowMs === this.nowMs) return;
    this.endInstant();
    this.nowMs = nowMs;
  }

  finish(report: SeedReport): Recording {
    this.endInstant();
    const { moments, changes, entries } = this;
    for (const [text, from] of this.inForce) {
      this.faults.push({ text, from, to: moments.length });
    }
    const faults = this.faults.toSorted((a, b) => a.from - b.from);
    const keys = [...this.places.values()];
    return { report, moments, changes, entries, faults, writes: this.writes.map(viewWrite), keys };
  }

  // ------------------------------------------------------------------------------- states

  private endInstant(): void {
    const { world, changes, entries } = this;
    if (world === null) return;
    this.look(world);
    const last = this.moments.at(-1);
    const hasNews = changes.length > (last?.changeCount ?? 0);
    if (!hasNews && entries.length === last?.entryCount) return;
    const timeMs = Math.max(this.nowMs, this.entryMs);
    const counts = { changeCount: changes.length, entryCount: entries.length };
    this.moments.push({ timeMs, step: world.stepCount, ...counts });
    if (hasNews) this.followFaults(changes.slice(last?.changeCount ?? 0));
  }

  private look(world: World): void {
    if (world.ring !== this.ring) {
      this.ring = world.ring;
      this.change({ type: 'owners', owners: readOwners(world) });
    }
    if (world.linkFaults !== this.links) {
      this.links = world.linkFaults;
      this.change({ type: 'links', faults: readLinkFaults(world) });
    }
    for (const node of this.state.nodes.keys()) {
      const isGone = !world.nodes.includes(node as ActorAddress);
      if (isGone) this.change({ type: 'node', node, state: null });
    }
    for (const node of world.nodes) this.lookAt(world, node);
    this.touched.clear();
    this.isAllTouched = false;
  }

  private lookAt(world: World, node: ActorAddress): void {
    const condition = conditionOf(world, node);
    const touched = this.isAllTouched ? this.places.keys() : this.touched.get(node);
    if (touched === undefined && condition === this.conditions.get(node)) return;
    this.conditions.set(node, condition);
    const state = readNode(world, node);
    if (!isSameNode(state, this.state.nodes.get(node))) this.change({ type: 'node', node, state });
    for (const key of touched ?? []) {
      const held = readCopy(world, node, this.places.get(key)!);
      const before = this.state.copies.get(key)?.get(node) ?? null;
      if (held !== before) this.change({ type: 'copy', node, key, held });
    }
  }

  private change(change: Change): void {
    this.changes.push(change);
    this.state.apply(change);
  }

  private followFaults(changes: readonly Change[]): void {
    if (changes.every(({ type }) => type === 'copy' || type === 'owners')) return;
    const moment = this.moments.length - 1;
    const before = this.inForce;
    this.inForce = new Map(
      faultsOf(this.state).map((text) => [text, before.get(text) ?? moment] as const),
    );
    for (const [text, from] of before) {
      if (!this.inForce.has(text)) this.faults.push({ text, from, to: moment });
    }
  }
}

function describeEvent(event: NodeEvent): string {
  if (event.type === 'stopped') return `stopped: ${event.reason}`;
  if (event.type === 'refused') return `failed to start: ${problemOf(event.error)}`;
  const { status, detail } = event.report;
  return `started (store status: ${status})${detail === '' ? '' : `: ${detail}`}`;
}

function isSameNode(a: NodeState, b: NodeState | undefined): boolean {
  const hintsOf = ({ hintCount, hintsFor }: NodeState) => [hintCount, ...hintsFor].join();
  return (
    a.state === b?.state && hintsOf(a) === hintsOf(b) && a.troubles.join() === b.troubles.join()
  );
}

function faultsOf({ nodes, linkFaults }: RunState): string[] {
  const ofNodes = [...nodes.values()].flatMap(({ id, state, troubles }) => [
    ...(state === 'running' ? [] : [`${id} is ${state}`]),
    ...troubles.map((trouble) => `${id}: ${trouble}`),
  ]);
  return [...ofNodes, ...linkFaults.map(({ text }) => text)];
}

function viewWrite({ id, key, dot, outcome, endedMs }: Write): WriteView {
  return {
    name: `w${id}`,
    key: describeKey(key as RecordKey),
    dot: dot === null ? null : describeDot(dot),
    outcome,
    endedMs,
  };
}
