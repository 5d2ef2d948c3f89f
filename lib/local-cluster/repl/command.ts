/**
 * The types that all REPL commands share: the cluster that they act on, their arguments and their
 * output.
 */

import type { FailedIndexReport, KeyReport } from '../../../workers/internal.ts';
import type { Key } from '../../core/base/key.ts';
import type { MemoryUse } from '../../core/base/memory-use.ts';
import type { LatencyTable } from '../../core/config/zone-latency.ts';
import type { FaultTarget } from '../../faults/apply-fault.ts';
import type {
  ClusterConfig,
  ClusterEvents,
  ClusterRing,
  RepairOptions,
  RepairResult,
  Replication,
  RingPlan,
  RingTransition,
  Trace,
  VerifyOptions,
  VerifyReport,
} from '../../index.ts';
import type { QueueSource } from '../../jobs/find-queues.ts';
import { InputError } from '../../terminal/exit.ts';
import type { Explanation } from '../history/explanation.ts';

/** A map or a bucket as the REPL accesses it, with strings as values. */
export interface Entries {
  get(key: string): Promise<{ readonly siblings: readonly string[]; readonly context: string }>;
  set(key: string, value: string): Promise<{ readonly context: string | undefined }>;
  put(
    key: string,
    value: string,
    options: { readonly context: string | undefined },
  ): Promise<{ readonly context: string | undefined }>;
  delete(key: string): Promise<void>;
  keys(options: { readonly prefix: string; readonly limit: number }): AsyncIterable<Key | number>;
  /** Returns true if a map has recorded numbers as its key type. Only maps have this method. */
  hasNumberType?(): Promise<boolean>;
  /** Returns what `get` prints after `set` has stored this text. Only maps have this method. */
  normalize?(value: string): string;
  /** Sends the requests that would otherwise precede the next command on a key. Only maps have this method. */
  prepare?(key: string, isWrite: boolean): Promise<void>;
  /** Lists keys by a secondary index. Only maps have this method. */
  find?(index: string, value: string | undefined, limit: number): AsyncIterable<Key | number>;
  /** Works like {@link find}, but also returns the values. Only maps have this method. */
  findItems?(index: string, value: string | undefined, limit: number): AsyncIterable<ShownItem>;
  /** Counts the items that {@link find} would list without a limit. Only maps have this method. */
  countFound?(index: string, value: string | undefined): Promise<number>;
  /** Returns the names of the secondary indexes. Only maps have this method. */
  indexNames?(): Promise<readonly string[]>;
  /** Counts the items with a prefix or in a group. Only maps have this method. */
  count?(range: { readonly prefix: string } | { readonly group: string }): Promise<number>;
  /** Deletes all items, all indexes and the key type. Only maps have this method. */
  drop?(): Promise<{
    readonly items: number;
    readonly indexes: number;
    readonly hadKeyType: boolean;
  }>;
  /** Yields each later change to the keys with a prefix. Only maps have this method. */
  watch?(prefix: string): AsyncGenerator<WatchedChange, void, void>;
}

/** A map item with its key and value as the REPL prints them. */
export interface ShownItem {
  readonly key: string;
  readonly value: string;
}

/** The state of a watched item after a change. */
export interface WatchedChange {
  readonly key: string;
  /** The item's new value, or `null` if the item no longer exists. */
  readonly value: string | null;
}

/** Identifies the map or bucket that the REPL reads and writes. */
export interface CollectionRef {
  readonly kind: 'map' | 'bucket';
  readonly name: string;
}

/** The replication settings that `quorum` has changed from those of the cluster. */
export type Quorums = Partial<Replication>;

/** The settings of a session's requests. */
export interface ClientSettings {
  /** The zone or node that the requests come from, or `null` if they reach every node. */
  readonly location: string | null;
  /** The quorums of buckets. Maps ignore them. */
  readonly quorums: Quorums;
  /** True if writes skip the checks of their keys and values, as after `force`. */
  readonly isForced?: boolean;
}

/** Overrides the read quorum or the timeout of a listing of maps or buckets. */
export interface ListOptions {
  readonly r?: number;
  readonly timeoutMs?: number;
}

/** The statistics of a node that `status` reads. `stats` prints all other fields too. */
export interface NodeSummary {
  readonly id: string;
  readonly state: string;
  readonly peers: readonly { readonly id: string; readonly hintCount: number }[];
}

/** The part of a cluster that the REPL commands use. */
export interface ReplTarget {
  readonly nodeIds: readonly string[];
  /** The largest one-way latency between zones, in milliseconds. @default 0 */
  readonly zoneLatencyMs?: number;
  readonly zoneLatencies?: LatencyTable | undefined;
  /** The map or bucket that is selected when the REPL starts. */
  readonly collection: CollectionRef;
  /** Rejects a suspicious command before it runs. */
  checkCommand?(
    selected: CollectionRef,
    command: string,
    words: readonly (string | undefined)[],
    isForced?: boolean,
  ): Promise<void>;
  /** The entries of {@link collection}. */
  readonly entries: Entries;
  /** The location at which the REPL starts, or `null` if it has none. */
  readonly location: string | null;
  /** The cluster's default N, R and W. */
  readonly replication: Replication;
  open(collection: CollectionRef, settings: ClientSettings): Entries;
  buckets(options?: ListOptions): Promise<readonly string[]>;
  maps(options?: ListOptions): Promise<readonly string[]>;
  /** Reads what each node stores for a key, without triggering read repair. */
  replicas(collection: CollectionRef, key: string): Promise<KeyReport<string>>;
  explain(collection: CollectionRef, key: string): Promise<Explanation>;
  /** The settings from which `chaos` draws its faults. */
  readonly config: Pick<ClusterConfig, 'seed' | 'durability' | 'requestTimeoutMs'>;
  /** Returns the source of the maps in which the job commands look for queues. */
  queuesAt(location: string | null): QueueSource;
  readonly network: FaultTarget['network'] & {
    counters(): Promise<readonly { readonly dropped: Readonly<Record<string, number>> }[]>;
  };
  readonly events: Pick<ClusterEvents, 'follow'>;
  node(id: string): {
    readonly isUp: boolean;
    kill(): Promise<void>;
    restart(): Promise<void>;
    wipe(): Promise<void>;
    corrupt(): Promise<void>;
    pause(): Promise<void>;
    resume(): Promise<void>;
    slowDisk(delayMs: number): Promise<void>;
    skewClock(skewMs: number): Promise<void>;
    diskDelayMs(): Promise<number>;
  };
  plan(): RingPlan;
  ring(): ClusterRing;
  transition(): RingTransition | null;
  /** True while nodes hand over the replicas that a completed ring change has taken from them. */
  isHandingOver?(): Promise<boolean>;
  /** Resolves to `null` if the given nodes cannot supply the index definitions. */
  failedIndexes?(runningIds: readonly string[]): Promise<readonly FailedIndexReport[] | null>;
  readonly memoryBudgetBytes?: number;
  stats(): Promise<
    readonly { readonly nodes: readonly NodeSummary[]; readonly memory?: MemoryUse }[]
  >;
  verify(options?: VerifyOptions): Promise<VerifyReport>;
  repair(options?: RepairOptions): Promise<RepairResult>;
  trace<T>(work: () => Promise<T>): Promise<Trace<T>>;
  /** Returns the URL of the cluster's web UI, or `null` if it has none. */
  pageUrl?(): Promise<string | null>;
  backup(directory: string): Promise<{ readonly path: string; readonly bytes: number }>;
}

/** An area of the terminal for output that is updated live. */
export interface Screen {
  /**
   * Replaces the displayed lines, and waits for the refresh interval.
   * @returns `false` if the user has stopped the live view
   */
  show(lines: readonly string[]): Promise<boolean>;
  /** Erases the displayed lines. */
  clear(): void;
}

/**
 * The output of a REPL command. `text` is printed for the user, and `result` is included in
 * `--json`.
 */
export interface CommandOutput {
  readonly text: readonly string[];
  readonly result: unknown;
  /** The error message, if the command failed but still has output. `text` includes it. */
  readonly error?: string;
  /** Explains a result that is probably unintended. It is printed to stderr, so scripts do not parse it. */
  readonly hint?: string;
}

export interface ReplCommand {
  /**
   * The command's arguments as `help` shows them, with optional ones in brackets. Their names
   * determine how `arguments.ts` reads them. By default, a command has no arguments.
   */
  readonly usage?: string;
  readonly about: string;
  run(...words: string[]): Promise<CommandOutput>;
}

/**
 * REPL commands by name, in the order in which `help` lists them. The name of a subcommand has two
 * words, as in `assert value`.
 */
export type ReplCommands = Readonly<Record<string, ReplCommand>>;

/**
 * Returns the output of a command that prints one line.
 * @param result The value for `--json`, if it differs from the text.
 */
export function done(text: string, result = text): CommandOutput {
  return { text: [text], result };
}

/** Returns the error for a command that was given invalid arguments. */
export function usageError(name: string, usage = ''): InputError {
  return new InputError(`Invalid arguments. Usage: ${name} ${usage}`.trimEnd());
}

/** The error of a valid command that did not find the cluster in the expected state. */
export class CheckError extends Error {
  override readonly name = 'CheckError';
}

/** The advice for a write that a check has rejected, although the user may have meant it. */
export const FORCE_ADVICE = 'To write it anyway, put `force` before the command.';
