/**
 * Runs a simulator seed and records everything that the timeline page needs to show the run at any
 * moment.
 *
 * A moment is an instant of virtual time at which something worth showing happened. Its state
 * equals that of a run with a breakpoint at the following step. Heartbeats are omitted so that they
 * do not dominate the slider.
 *
 * Invariant: a recording is plain data, so that a web worker can post it to the page.
 */
import type { ActorAddress, RecordKey } from '../../../../core/base/address.ts';
import { problemOf } from '../../../../core/errors.ts';
import type {
  CommittedPut,
  NodeEvent,
  VerdictEvent,
  Write,
  WriteOutcome,
} from '../../../../sim/internal.ts';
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
} from '../../../../sim/internal.ts';
import type { Plan, SeedReport, World } from '../../../../simulator.ts';
import { readLinkFaults } from './link-faults.ts';
import {
  type Change,
  conditionOf,
  type KeyLocation,
  type NodeState,
  RunState,
  readNode,
  readOwners,
  readReplica,
} from './run-state.ts';

export interface Moment {
  readonly timeMs: number;
  /** The number of simulator steps that had run by this point of the recording. */
  readonly step: number;
  /**
   * The number of changes to the cluster's state up to this point of the recording. `entryCount` is
   * the number of log entries up to the same point.
   */
  readonly changeCount: number;
  readonly entryCount: number;
}

/** One event in the log of a run. */
export interface Entry {
  /** The kind of event. `request` is a response to a client, and `lost` is a dropped message. */
  readonly kind: 'message' | 'lost' | 'request' | 'fault' | 'node';
  readonly text: string;
  /** The sender and the receiver of a message, or `null` for other entries. */
  readonly link: readonly [source: ActorAddress, target: ActorAddress] | null;
}

/**
 * An injected fault. Its start and end are indexes into the recording's `moments`, which are the
 * points in virtual time that the timeline can show.
 */
export interface FaultSpan {
  readonly text: string;
  readonly from: number;
  /**
   * The index of the first recorded point in time (in `moments`) at which the fault is no longer
   * active.
   */
  readonly to: number;
}

/** A write that the simulated workload made. */
export interface WriteView {
  /** The write's name as it appears in violation reports, such as `w17`. */
  readonly name: string;
  readonly key: string;
  /** The write's dot, or `null` if no node stored the write. */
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
  readonly keys: readonly KeyLocation[];
}

/** Runs a plan to completion and records it. Recording adds little time to the run. */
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
  /**
   * The virtual time for which events are currently being recorded. `entryMs` is the virtual time
   * of the latest log entry.
   */
  private nowMs = 0;
  private entryMs = 0;
  private readonly state = new RunState();
  private readonly moments: Moment[] = [];
  private readonly changes: Change[] = [];
  private readonly entries: Entry[] = [];
  private readonly faults: FaultSpan[] = [];
  /**
   * Maps the description of each active fault to the index in `moments` at which the fault started.
   */
  private inForce = new Map<string, number>();
  private readonly keyLocations = new Map<RecordKey, KeyLocation>();
  private readonly conditions = new Map<ActorAddress, number>();
  /** For each node, the keys that it has committed since the virtual clock last advanced. */
  private readonly touched = new Map<ActorAddress, Set<RecordKey>>();
  private ring: unknown = null;
  private links: unknown = null;
  /**
   * True if all replicas must be read again, because a fault or restart may have changed any disk.
   */
  private isAllTouched = false;

  follow(world: World): void {
    this.world = world;
  }

  note(entry: Entry): void {
    this.entryMs = this.world?.nowMs ?? 0;
    this.entries.push(entry);
  }

  /** Records a trace line from the fault injector (nemesis) or from a client. */
  noteLine(line: string): void {
    // A trace line that only says that a map operation failed is skipped, because the previous line
    // already gave the reason for the failure.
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
      if (n > (this.keyLocations.get(key)?.n ?? 0))
        this.keyLocations.set(key, { key, partition, n });
    }
  }

  /**
   * Called between simulator steps. If the virtual clock has advanced, it records the cluster's
   * state for the previous point in time.
   */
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
    const keys = [...this.keyLocations.values()];
    return { report, moments, changes, entries, faults, writes: this.writes.map(viewWrite), keys };
  }

  // ------------------------------------------------- Recording changes to the cluster's state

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
    const touched = this.isAllTouched ? this.keyLocations.keys() : this.touched.get(node);
    if (touched === undefined && condition === this.conditions.get(node)) return;
    this.conditions.set(node, condition);
    const state = readNode(world, node);
    if (!isSameNode(state, this.state.nodes.get(node))) this.change({ type: 'node', node, state });
    for (const key of touched ?? []) {
      const held = readReplica(world, node, this.keyLocations.get(key)!);
      const before = this.state.replicas.get(key)?.get(node) ?? null;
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
