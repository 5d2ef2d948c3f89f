/** The types that all commands of the prompt share: their target, their arguments and their answers. */
import type { Key } from '../../core/base/key.ts';
import type {
  ClusterRing,
  LinkSettings,
  RepairResult,
  RingPlan,
  RingTransition,
  Trace,
} from '../../index.ts';
import type { QueueSource } from '../../jobs/find-queues.ts';
import { InputError } from '../../terminal/exit.ts';

/** A map or bucket with text for values. */
export interface Entries {
  get(key: string): Promise<{ readonly siblings: readonly string[]; readonly context: string }>;
  set(key: string, value: string): Promise<{ readonly context: string | undefined }>;
  put(
    key: string,
    value: string,
    options: { readonly context: string | undefined },
  ): Promise<{ readonly context: string | undefined }>;
  delete(key: string): Promise<void>;
  keys(options: { readonly prefix: string; readonly limit: number }): AsyncIterable<Key>;
  /** Lists keys by an index. A bucket has none. */
  find?(index: string, value: string | undefined, limit: number): AsyncIterable<Key>;
  /** Tells of each change from now on. A bucket cannot. */
  watch?(prefix: string): AsyncGenerator<SeenChange, void, void>;
}

/** An item after a change. */
export interface SeenChange {
  readonly key: string;
  /** `null` if it is gone. */
  readonly value: string | null;
}

/** Where a prompt reads and writes. */
export interface EntryPlace {
  readonly kind: 'map' | 'bucket';
  readonly name: string;
}

/** A cluster as the prompt sees it. */
export interface ShellTarget {
  readonly nodeIds: readonly string[];
  /** The map or bucket that is open when the prompt begins. */
  readonly entries: Entries;
  open(place: EntryPlace): Entries;
  buckets(): Promise<readonly string[]>;
  maps(): Promise<readonly string[]>;
  /** The maps in which job queues are looked for. */
  readonly queues: QueueSource;
  readonly network: {
    partition(groups: readonly (readonly string[])[]): Promise<void>;
    heal(): Promise<void>;
    link(from: string, to: string): { set(settings: Partial<LinkSettings>): Promise<void> };
    counters(): Promise<readonly { readonly dropped: Readonly<Record<string, number>> }[]>;
  };
  node(id: string): {
    readonly isUp: boolean;
    kill(): Promise<void>;
    restart(): Promise<void>;
    wipe(): Promise<void>;
    pause(): Promise<void>;
    resume(): Promise<void>;
    stats(): Promise<object | null>;
  };
  plan(): RingPlan;
  ring(): ClusterRing;
  transition(): RingTransition | null;
  stats(): Promise<readonly { readonly nodes: readonly object[] }[]>;
  verify(): Promise<object>;
  repair(): Promise<RepairResult>;
  trace<T>(work: () => Promise<T>): Promise<Trace<T>>;
  backup(folder: string): Promise<{ readonly path: string; readonly bytes: number }>;
}

/** A part of the terminal that shows changes as they happen. */
export interface Screen {
  /** Replaces the shown lines, and waits a moment. @returns `false` if the person has ended the display */
  show(lines: readonly string[]): Promise<boolean>;
  /** Erases the shown lines. */
  clear(): void;
}

/** The answer of a command: `text` for people, `result` for `--json`. */
export interface Answer {
  readonly text: readonly string[];
  readonly result: unknown;
  /** The error message, if the command failed but still has output. `text` includes it. */
  readonly error?: string;
}

export interface ShellCommand {
  /**
   * The words after the name, as `help` shows them, with brackets around those that may be missing. The last word takes the
   * rest of the line, and settings such as `loss=NUMBER` are one word. @default there are none
   */
  readonly usage?: string;
  readonly about: string;
  run(...words: string[]): Promise<Answer>;
}

/** Commands by their names, in the order in which `help` lists them. */
export type ShellCommands = Readonly<Record<string, ShellCommand>>;

/** @param result The value for `--json`, if scripts rely on one that differs from the text. */
export function done(text: string, result = text): Answer {
  return { text: [text], result };
}

/** The error for a command that has the wrong arguments. */
export function usageError(name: string, usage = ''): InputError {
  return new InputError(`Invalid arguments. Usage: ${name} ${usage}`.trimEnd());
}
