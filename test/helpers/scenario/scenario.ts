/**
 * The simulated cluster that a scenario script drives. Requests print their outcomes, and scripts
 * refer to contexts, disk images and nodes by name.
 *
 * Invariant: the output depends only on the commands, and not on the random streams. The script
 * chooses coordinators, replicas and lost commits, and every fsync of a disk takes the same time.
 */
import { decodeHint } from '../../../actors/replica/hint-table.ts';
import type {
  ClientPutResult,
  GetResult,
  RequestSettings,
  ScanResult,
} from '../../../lib/client/client.ts';
import { SessionKey, sessionContext } from '../../../lib/client/session.ts';
import { type ActorAddress, splitRecordKey } from '../../../lib/core/base/address.ts';
import {
  contextOf,
  decodeVersionSet,
  expiryOf,
  NO_EXPIRY,
  siblingsOf,
  type VersionSet,
  withoutExpired,
} from '../../../lib/core/clock/version-set.ts';
import type { VersionVector } from '../../../lib/core/clock/version-vector.ts';
import type { Given } from '../../../lib/core/config/option-group.ts';
import { type Replication, resolveReplication } from '../../../lib/core/config/replication.ts';
import type { RingletError } from '../../../lib/core/errors.ts';
import { describeAddress, describeValue } from '../../../lib/core/protocol/describe.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import { CORRUPT, type StoredRecord } from '../../../lib/core/store/partition-store.ts';
import {
  deliverableHintCount,
  isEqualEverywhere,
  storedKeys,
} from '../../../lib/simulator/model-host/world/stored-keys.ts';
import { MessageTrace, type TraceFilter } from '../../../lib/simulator/model-host/world/trace.ts';
import {
  World,
  type WorldObserver,
  type WorldOptions,
} from '../../../lib/simulator/model-host/world/world.ts';
import type { DiskImage } from '../../../lib/simulator/shared/disk/disk.ts';
import { ScriptedProbe } from '../cluster/scripted-probe.ts';
import { rotRecord } from '../store/rot-record.ts';
import { ScenarioNames, scenarioKey } from './scenario-names.ts';

interface ScenarioOptions extends WorldOptions {
  /** True if all writes of the script use last writer wins. */
  readonly lastWriterWins: boolean;
}

/** The options of a request in a script. */
export interface RequestWords {
  /** The name of the context to write with. */
  readonly context?: string | undefined;
  /** The name under which the response's context is saved. */
  readonly as?: string | undefined;
  readonly coordinator?: ActorAddress | undefined;
  /** The node that must coordinate the request. `coordinator` is only a preference. */
  readonly coordinatorId?: string | undefined;
  /** The name of the session that the request belongs to. */
  readonly session?: string | undefined;
  readonly timeoutMs?: number | undefined;
  readonly ttlMs?: number | undefined;
  readonly replication: Given<Replication>;
}

/** The context and coordinator that a request returned, for use by a later write. */
interface Seen {
  readonly vector: VersionVector;
  readonly coordinator: ActorAddress;
}

/** The virtual time after which a cluster that is still busy is assumed never to become idle. */
const QUIET_MS_MAX = 600_000;
/** The polling interval, in virtual time, for a condition that a script waits for. */
const POLL_MS = 10;

/**
 * Clients check deadlines only periodically, so a request may time out this much after its
 * deadline.
 */
const LATE_MS_MAX = 100;

/** Captures the text of a trace line, which follows its step number and time. */
const TRACE_LINE = /^\s*\d+\s+[\d.]+ {2}(.*)$/;

/**
 * Matches the lines that `trace on` omits, because the messages already show the same information.
 */
const COMMON_NOISE = /^thread \d+ {2}turn$|committed/;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export class Scenario {
  probe = new ScriptedProbe();
  /** True once the script has asserted that the current cluster reached the case that it is about. */
  hasAssertedCase = false;
  private readonly scheduleSeed: number;
  private traceStartMs = 0;
  private opened: World | null = null;
  private lastWriterWins = false;
  private names = new ScenarioNames();
  private output: string[] = [];
  private traceFilter: TraceFilter | null = null;
  private pendingCount = 0;
  private ruleCount = 0;
  /**
   * The saved contexts by name. A write that left unseen siblings returns no context, so its entry
   * is `null`.
   */
  private readonly contexts = new Map<string, Seen | null>();
  private readonly images = new Map<string, DiskImage>();
  /** The session state for each combination of session name and key. */
  private readonly sessions = new Map<string, SessionKey>();

  constructor(scheduleSeed: number) {
    this.scheduleSeed = scheduleSeed;
  }

  /**
   * Opens a new cluster and waits until it is idle. Throws if the previous cluster had a failure.
   */
  open({ lastWriterWins, ...options }: ScenarioOptions): void {
    this.end();
    this.lastWriterWins = lastWriterWins;
    this.names = new ScenarioNames();
    this.probe = new ScriptedProbe();
    this.hasAssertedCase = false;
    this.contexts.clear();
    this.images.clear();
    this.sessions.clear();
    this.traceFilter = null;
    this.opened = this.openWorld(options);
    this.quiet();
    this.probe.reached.clear();
  }

  private openWorld(options: WorldOptions): World {
    const events = new MessageTrace({
      write: (line) => this.print(line.replace(TRACE_LINE, '$1')),
    });
    const trace = new MessageTrace({
      write: (line) => {
        const elapsedMs = this.world.nowMs - this.traceStartMs;
        this.print(
          `${elapsedMs.toFixed(0)}ms  ${this.names.traceLine(line.replace(TRACE_LINE, '$1'))}`,
        );
      },
      filter: (text, noise) => this.traceFilter?.(text, noise) ?? false,
    });
    const observer: WorldObserver = {
      ...trace.observer,
      onNode: (event) => {
        if (this.opened !== null || event.type !== 'started') events.observer.onNode?.(event);
      },
      onCommitted: (node, puts) => {
        // Incarnations are named in the order of their first writes, so every committed record is
        // registered here.
        for (const { space, record } of puts) {
          if (space === 'records') this.names.record(record);
          else if (space === 'hints' && record !== null)
            this.names.record(decodeHint(record).record);
        }
        trace.observer.onCommitted?.(node, puts);
      },
    };
    this.opened = null;
    const { probe, scheduleSeed } = this;
    const world = new World({ ...options, observer, probe, scheduleSeed, drawSyncMs: (ms) => ms });
    trace.follow(world);
    return world;
  }

  /**
   * Checks that the cluster is in a clean final state.
   * @throws {Error} if a node failed unexpectedly, a request is still in flight, or the script
   * has not asserted its case
   */
  end(): void {
    const [failure] = this.opened?.failures ?? [];
    if (failure !== undefined) throw failure.error;
    if (this.pendingCount > 0) throw new Error(`requests still in flight: ${this.pendingCount}`);
    if (this.opened !== null && !this.hasAssertedCase)
      throw new Error(
        'each cluster must assert that it reaches its case, with `reached`, `until` or `=>`',
      );
  }

  get world(): World {
    if (this.opened === null) throw new Error('a script must begin with `cluster`');
    return this.opened;
  }

  // ------------------------------------------------------------------------------- output

  print(line: string): void {
    this.output.push(line.trimEnd());
  }

  takeOutput(): string[] {
    return this.output.splice(0);
  }

  /** Prints the matching trace lines, with the time since this call. `null` turns tracing off. */
  trace(filter: TraceFilter | 'messages' | null): void {
    this.traceStartMs = this.world.nowMs;
    this.traceFilter =
      filter === 'messages' ? (text, noise) => noise === null && !COMMON_NOISE.test(text) : filter;
  }

  // ------------------------------------------------------------------------------- time

  run(durationMs: number): void {
    this.world.runUntil(this.world.nowMs + durationMs);
  }

  /** Advances the clock until nothing is in flight. */
  quiet(): void {
    const { world } = this;
    world.runUntil(world.nowMs + QUIET_MS_MAX, () => world.isAtRest);
    if (!world.isAtRest) throw new Error(`the cluster is not idle after ${QUIET_MS_MAX} ms`);
  }

  /**
   * Advances the clock until a condition holds.
   * @param problem The error message if the condition does not hold in time.
   */
  until(problem: string, durationMs: number, condition: () => boolean): void {
    const { world } = this;
    const endMs = world.nowMs + durationMs;
    while (!condition()) {
      if (world.nowMs >= endMs) throw new Error(`after ${durationMs} ms ${problem}`);
      world.runUntil(Math.min(endMs, world.nowMs + POLL_MS));
    }
  }

  /** Advances the clock until all running replicas agree and no deliverable hint remains. */
  converge(durationMs: number): void {
    const { world } = this;
    const isEqual = () => storedKeys(world).every((stored) => isEqualEverywhere(world, stored));
    const hasConverged = () => deliverableHintCount(world) === 0 && isEqual();
    this.until('replicas still differ, or hints are left', durationMs, hasConverged);
  }

  /**
   * Advances the clock until garbage collection has removed all deleted and expired keys from the
   * running nodes.
   */
  collect(durationMs: number): void {
    const { world } = this;
    const hasTombstone = (node: ActorAddress) =>
      [...world.store(node).all()].some(({ record }) => isGone(record, world.wallMs));
    const isClean = () => !world.nodes.some((node) => world.isUp(node) && hasTombstone(node));
    this.until('deleted or expired keys are not collected', durationMs, isClean);
  }

  // ------------------------------------------------------------------------------- requests

  /**
   * Starts a write, or a delete if `value` is `null`. Returns a function that waits for the
   * outcome.
   */
  put(key: string, value: string | null, words: RequestWords): () => void {
    const title = value === null ? `delete ${key}` : `put ${key} ${value}`;
    const seen = words.context === undefined ? null : this.contextOf(words.context);
    const { world } = this;
    const { partition, recordKey } = this.locate(key);
    const known = this.sessionOf(words.session, key);
    const given = seen?.vector ?? [];
    const context = known === null ? given : sessionContext(known, given);
    const write = {
      value: value === null ? null : encoder.encode(value),
      context,
      preferred: words.coordinator ?? seen?.coordinator ?? null,
      lastWriterWins: this.lastWriterWins,
      expiresMs: Math.ceil(world.wallMs + (words.ttlMs ?? NO_EXPIRY)),
    };
    return this.request(title, words, [], (settings, onEnd) => {
      const onDone = ({ context: after, dot, coordinator }: ClientPutResult) => {
        known?.onWritten(context, after, dot);
        this.remember(words.as, after === null ? null : { vector: after, coordinator });
        const what = after === null ? 'with siblings' : this.names.vector(after);
        onEnd(`stored by ${describeAddress(coordinator)} ${what}`);
      };
      const onFailed = (error: RingletError) => onEnd(describeFailedPut(error));
      world.clients[0]!.startPut(partition, recordKey, write, settings, onDone, onFailed);
    });
  }

  /** Starts a read, and returns a function that waits for the outcome. */
  get(key: string, fanout: 'quorum' | 'all', words: RequestWords): () => void {
    const { world } = this;
    const { partition, recordKey } = this.locate(key);
    const known = this.sessionOf(words.session, key);
    const required = known?.required ?? [];
    return this.request(`get ${key}`, words, required, (settings, onEnd) => {
      const onDone = ({ record, preferred }: GetResult) => {
        const vector = record === null ? [] : contextOf(decodeVersionSet(record));
        known?.onRead(vector, required);
        this.remember(words.as, { vector, coordinator: preferred });
        const values = record === null ? [] : shownValues(this.names.decode(record), world.wallMs);
        onEnd(values.length === 0 ? 'nothing' : values.join(' '));
      };
      const onFailed = (error: RingletError) => onEnd(error.code);
      world.clients[0]!.startGet(partition, recordKey, fanout, settings, onDone, onFailed);
    });
  }

  /**
   * Starts a scan of the first page of a key's partition, and returns a function that waits for the
   * outcome.
   */
  scan(key: string, countMax: number, keysOnly: boolean, words: RequestWords): () => void {
    const { world } = this;
    const { partition } = this.locate(key);
    const range = { from: scenarioKey(''), to: scenarioKey('\xff'), order: 'ascending' } as const;
    const wanted = {
      partitions: [partition],
      ...range,
      countMax,
      bytesMax: 1000,
      content: keysOnly ? 'keys' : 'values',
      wallMs: 0,
    } as const;
    return this.request(`scan ${key}`, words, [], (settings, onEnd) => {
      const onDone = ({ page: { keys, records, through } }: ScanResult) => {
        const entries = keys.map((found, index) => {
          const record = records[index]!;
          const values =
            record === null
              ? '(key only)'
              : shownValues(this.names.decode(record), world.wallMs).join(' ');
          return `${splitRecordKey(found).key} ${values}`;
        });
        onEnd([...entries, through === null ? 'end of scan' : 'more may follow'].join(', '));
      };
      world.clients[0]!.startScan(wanted, settings, onDone, ({ code }) => onEnd(code));
    });
  }

  private request(
    title: string,
    { replication, timeoutMs, coordinatorId }: RequestWords,
    required: VersionVector,
    start: (settings: RequestSettings, onEnd: (how: string) => void) => void,
  ): () => void {
    const { world } = this;
    const { config } = world;
    const settings: RequestSettings = {
      replication: resolveReplication(replication, config.replication),
      timeoutMs: timeoutMs ?? config.requestTimeoutMs,
      signal: null,
      required,
      coordinatorId,
    };
    let hasEnded = false;
    this.pendingCount++;
    start(settings, (how) => {
      hasEnded = true;
      this.pendingCount--;
      this.print(`${title}: ${how}`);
    });
    const endMs = world.nowMs + settings.timeoutMs + LATE_MS_MAX;
    return () => {
      world.runUntil(endMs, () => hasEnded);
      if (!hasEnded) throw new Error(`${title}: did not complete by its deadline`);
    };
  }

  private contextOf(name: string): Seen {
    const seen = this.contexts.get(name);
    if (seen === undefined) throw new Error(`there is no context ${name}`);
    if (seen === null)
      throw new Error(`${name} is a write that left siblings, which has no context`);
    return seen;
  }

  /** Returns a session's state for a key, or `null` if the request has no session. */
  private sessionOf(name: string | undefined, key: string): SessionKey | null {
    if (name === undefined) return null;
    const id = `${name} ${key}`;
    const known = this.sessions.get(id) ?? new SessionKey([], []);
    this.sessions.set(id, known);
    return known;
  }

  /**
   * Starts many requests at once and waits for all of them.
   * @returns the count of each outcome, such as `3 stored`, in alphabetical order
   */
  flood(count: number, key: string, value: string | null, words: RequestWords): string {
    const { world } = this;
    const { partition, recordKey } = this.locate(key);
    const { config } = world;
    const settings: RequestSettings = {
      replication: resolveReplication(words.replication, config.replication),
      timeoutMs: words.timeoutMs ?? config.requestTimeoutMs,
      signal: null,
      required: [],
    };
    const counts = new Map<string, number>();
    let left = count;
    const end = (how: string) => {
      left--;
      counts.set(how, (counts.get(how) ?? 0) + 1);
    };
    const onFailed = ({ code }: RingletError) => end(code);
    const [client] = world.clients;
    const { lastWriterWins } = this;
    const write = {
      value: encoder.encode(value ?? ''),
      context: [],
      preferred: null,
      lastWriterWins,
    };
    for (let index = 0; index < count; index++) {
      if (value === null) {
        client!.startGet(partition, recordKey, 'quorum', settings, () => end('read'), onFailed);
      } else {
        client!.startPut(partition, recordKey, write, settings, () => end('stored'), onFailed);
      }
    }
    world.runUntil(world.nowMs + settings.timeoutMs + LATE_MS_MAX, () => left === 0);
    if (left > 0) throw new Error(`${left} requests did not complete by their deadline`);
    const outcomes = [...counts].sort(([one], [other]) => (one < other ? -1 : 1));
    return outcomes.map(([how, times]) => `${times} ${how}`).join(', ');
  }

  /** Immediately runs anti-entropy for a key's partition on all of its replica nodes. */
  repair(key: string): void {
    const { world } = this;
    const { partition } = this.locate(key);
    const { config, clients } = world;
    let isDone = false;
    const onDone = (how: string) => {
      isDone = true;
      this.print(`repair ${key}: ${how}`);
    };
    const request = {
      partitions: [partition],
      replicationFactor: config.replication.n,
      prefix: '',
      isThorough: true,
      timeoutMs: config.requestTimeoutMs,
      signal: null,
    };
    clients[0]!.startRepair(
      request,
      ({ status, comparedCount, sentCount, receivedCount, damagedKeys }) => {
        const counts = `${comparedCount} compared, ${sentCount} sent, ${receivedCount} received`;
        const lost = damagedKeys.map((lostKey) => `, ${splitRecordKey(lostKey).key} is lost`);
        onDone(`${status}, ${counts}${lost.join('')}`);
      },
      ({ code }) => onDone(code),
    );
    world.runUntil(world.nowMs + config.requestTimeoutMs + LATE_MS_MAX, () => isDone);
  }

  private remember(name: string | undefined, seen: Seen | null): void {
    if (name !== undefined) this.contexts.set(name, seen);
  }

  // ------------------------------------------------------------------------------- nodes, disks, links

  node(name: string): ActorAddress {
    const index = this.world.nodes.findIndex((node) => this.world.nameOf(node) === name);
    if (index < 0) throw new Error(`there is no node ${name}`);
    return this.world.nodes[index]!;
  }

  upNode(name: string): ActorAddress {
    const node = this.node(name);
    if (!this.world.isUp(node)) throw new Error(`${name} is down`);
    return node;
  }

  downNode(name: string): ActorAddress {
    const node = this.node(name);
    if (this.world.isUp(node)) throw new Error(`${name} is up: crash it first`);
    return node;
  }

  saveImage(name: string, image: DiskImage): void {
    this.images.set(name, image);
  }

  image(name: string): DiskImage {
    const image = this.images.get(name);
    if (image === undefined) throw new Error(`there is no image ${name}`);
    return image;
  }

  printLost(node: ActorAddress, commitCount: number): void {
    if (commitCount > 0) this.print(`${describeAddress(node)}  lost ${commitCount} of its commits`);
  }

  /** Corrupts a node's record or hint for a key. */
  rot(node: ActorAddress, key: string, space: 'records' | 'hints'): void {
    const { partition, recordKey } = this.locate(key);
    if (rotRecord(this.world.disk(node), partition, recordKey, space)) return;
    const what = space === 'records' ? 'record' : 'hint';
    throw new Error(`${describeAddress(node)} has no ${what} of ${key}`);
  }

  /** Removes a record from the disk of a stopped node, in a way that the node cannot detect. */
  wipeRow(node: ActorAddress, key: string): void {
    const { partition, recordKey } = this.locate(key);
    const disk = this.world.disk(node);
    const image = disk.takeImage();
    const previous = image.file?.tables.records.set(partition, recordKey, null) ?? null;
    if (previous === null) throw new Error(`${describeAddress(node)} has no record of ${key}`);
    disk.putBack(image, 'file');
  }

  /** Generates a name for a network rule that the script did not name. */
  nextRuleName(): string {
    return `rule ${++this.ruleCount}`;
  }

  // --------------------------------------------------------------------------------- replica contents

  private locate(key: string) {
    const full = scenarioKey(key);
    return { recordKey: full, partition: partitionOf(this.world.ring, full) };
  }

  private ownersOf(key: string): readonly ActorAddress[] {
    const { world } = this;
    return world.preferenceLists.of(this.locate(key).partition, world.config.replication.n);
  }

  private recordsOf(key: string): Map<ActorAddress, StoredRecord> {
    const { partition, recordKey } = this.locate(key);
    const found = this.world.recordsOf(partition, recordKey);
    return new Map(found.map(({ node, record }) => [node, record]));
  }

  /** Prints each replica of a key. Identical replicas share a line. */
  show(key: string): void {
    const records = this.recordsOf(key);
    const owners = this.ownersOf(key);
    const strangers = this.world.nodes.filter(
      (node) => !owners.includes(node) && (records.get(node) ?? null) !== null,
    );
    const groups = new Map<string, string[]>();
    for (const node of [...owners, ...strangers]) {
      const record = records.get(node);
      const text = record === undefined ? 'down' : this.names.record(record);
      groups.set(text, [...(groups.get(text) ?? []), describeAddress(node)]);
    }
    const width = Math.max(...[...groups.values()].map((nodes) => nodes.join(' ').length));
    for (const [text, nodes] of groups) this.print(`${nodes.join(' ').padEnd(width)}  ${text}`);
  }

  /** Prints the hints that these nodes hold, each with its target nodes. */
  showHints(nodes: readonly ActorAddress[]): void {
    let count = 0;
    for (const node of nodes) {
      if (!this.world.isUp(node)) continue;
      for (const { key, record } of this.world.store(node).allHints()) {
        const name = splitRecordKey(key).key;
        const text = record === CORRUPT ? 'corrupt' : this.describeHint(record);
        this.print(`${describeAddress(node)}  ${name} ${text}`);
        count++;
      }
    }
    if (count === 0) this.print('no hints');
  }

  private describeHint(stored: Uint8Array): string {
    const { record, targets } = decodeHint(stored);
    return `for ${targets.map(describeAddress).join(' ')} ${this.names.record(record)}`;
  }

  /**
   * Asserts a key's values.
   * @throws {Error} unless every replica node is up and holds the same record with exactly these
   * values
   */
  expectValues(key: string, expected: readonly string[]): void {
    const records = this.recordsOf(key);
    const wanted = [...expected].sort().join(' ');
    for (const owner of this.ownersOf(key)) {
      const record = records.get(owner);
      const held = record === undefined ? '(down)' : heldValues(record);
      if (held !== wanted)
        throw new Error(`${describeAddress(owner)} holds ${held}, not ${wanted}`);
    }
    const texts = [...records.values()].filter((record) => record !== null).map(exactText);
    if (new Set(texts).size > 1)
      throw new Error('the replicas have the same values but different versions');
  }
}

function describeFailedPut({ code, definite }: RingletError): string {
  return `${code}, ${definite ? 'not stored' : 'may be stored'}`;
}

function shownValues(set: VersionSet, nowMs: number): string[] {
  return siblingsOf(withoutExpired(set, nowMs))
    .filter(({ value }) => value !== null)
    .map(({ value }) => describeValue(value));
}

/** Formats a record's values in sorted order, as scripts write them after `expect`. */
function heldValues(record: StoredRecord): string {
  if (record === CORRUPT) return '(corrupt)';
  if (record === null) return '(nothing)';
  const values = siblingsOf(decodeVersionSet(record)).map(({ value }) =>
    value === null ? '(deleted)' : decoder.decode(value),
  );
  return values.sort().join(' ');
}

function isGone(record: StoredRecord, nowMs: number): boolean {
  return record instanceof Uint8Array && expiryOf(decodeVersionSet(record)) <= nowMs;
}

function exactText(record: Uint8Array | typeof CORRUPT): string {
  return record === CORRUPT ? '(corrupt)' : record.join(' ');
}
