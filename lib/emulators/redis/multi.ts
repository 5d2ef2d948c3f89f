/**
 * Redis transactions: the commands that are queued between `MULTI` and `EXEC`.
 *
 * Invariant: a transaction is atomic if it has at most 100 keys, their values fit into the memory
 * budget, and no command accesses the whole keyspace.
 *
 * Other transactions run as a sequence of atomic batches. Other clients can read and write between
 * two batches, and a failure skips the remaining ones. A batch that is rejected, for example for
 * lack of memory, changes nothing. If earlier batches have already written, only the commands of
 * the rejected batch reply with the error.
 */

import {
  type Command,
  type DatabaseCommand,
  type DatabaseContext,
  type KeyCommand,
  nameOf,
  namesOf,
  partsOf,
  wrongArity,
} from './commands/command.ts';
import { findCommand } from './commands/command-table.ts';
import type { Snapshot } from './items.ts';
import { type Keyspace, TooManyItems } from './keyspace.ts';
import { asReplyError, NULL_ARRAY, type Reply, ReplyError } from './reply.ts';
import { type Request, sizeOfRequest } from './request-parser.ts';
import { type Caller, type Task, withReplyReservation } from './task.ts';
import type { WatchedKeys } from './watched-keys.ts';

/**
 * The maximum number of keys in an atomic batch. Other writers of those keys wait for the whole
 * batch.
 */
const BATCH_KEY_COUNT_MAX = 100;

/** The maximum number of commands in a transaction. `BYTES_MAX` limits their total size. */
const COMMAND_COUNT_MAX = 10_000;
const BYTES_MAX = 16 * 1024 * 1024;

/** A queued command, or a part of a command that has too many keys for one batch. */
interface Call<C extends Command = KeyCommand> {
  /** The command's index in the transaction, and thus in the reply to `EXEC`. */
  readonly index: number;
  readonly command: C;
  readonly request: Request;
  readonly database: number;
}

/**
 * The state of an `EXEC` that runs its commands in several atomic batches, with the results so far.
 */
interface Progress {
  /** For each command, one reply from each batch that ran a part of it. */
  readonly replies: readonly Reply[][];
  hasChanged: boolean;
  /** The watched keys to verify, or `null` once the first batch has verified them. */
  watched: WatchedKeys | null;
}

/** Thrown to abort a transaction before its first write, because a watched key has changed. */
class WatchedKeyChanged extends Error {}

/** The queued commands that run together in one map transaction, and the names of their keys. */
interface Batch {
  readonly calls: Call[];
  readonly keys: Set<string>;
}

export class Multi {
  private readonly commands: { command: Command; readonly request: Request }[] = [];
  bytes = 0;
  /** True if a command was rejected while being queued, so `EXEC` aborts the transaction. */
  hasFailed = false;

  get count(): number {
    return this.commands.length;
  }

  /** @throws {ReplyError} */
  add(command: Command, request: Request): void {
    const bytes = sizeOfRequest(request);
    if (this.commands.length >= COMMAND_COUNT_MAX || this.bytes + bytes > BYTES_MAX) {
      this.commands.length = 0;
      throw new ReplyError(
        `ERR the transaction exceeds the limit of ${COMMAND_COUNT_MAX} commands or ${BYTES_MAX} bytes. Split it into smaller ones`,
      );
    }
    this.bytes += bytes;
    this.commands.push({ command, request });
  }

  /**
   * Returns the task for `EXEC`, which runs the commands unless a watched key has changed.
   * Connection commands take effect immediately.
   */
  exec(context: Omit<DatabaseContext, 'caller' | 'database'>, watched: WatchedKeys): Task {
    const { keyspace, client } = context;
    const { database, name } = client;
    const replies: Reply[][] = this.commands.map(() => []);
    const batches: (Batch | Call<DatabaseCommand>)[] = [];
    const plan = (index: number, command: Command, request: Request) => {
      const { database } = client;
      if (command.kind === 'connection') replies[index]!.push(command.run(request, client));
      else if (command.kind === 'database') batches.push({ index, command, request, database });
      else {
        const parts = partsOf(command, request, BATCH_KEY_COUNT_MAX);
        if (parts === null) throw wrongArity(nameOf(request));
        const calls = parts.map((part) => ({ index, command, request: part, database }));
        const names = calls.map((call) => namesOf(command, call.request, database, keyspace));
        for (const [at, call] of calls.entries()) addCall(batches, call, names[at]!);
      }
    };
    for (const [index, one] of this.commands.entries()) {
      try {
        // The command is looked up again, because an earlier command in the transaction may have
        // loaded its script.
        one.command = findCommand(nameOf(one.request), one.request);
        plan(index, one.command, one.request);
      } catch (error) {
        replies[index]!.push(asReplyError(error));
      }
    }
    const isWatching = !watched.isEmpty;
    // The first batch of key commands verifies the watched keys. If the transaction does not start
    // with such a batch, an empty one is added.
    if (isWatching && !(batches[0] && 'calls' in batches[0])) {
      batches.unshift({ calls: [], keys: new Set() });
    }
    const runAll = async (caller: Caller) => {
      const progress: Progress = { replies, hasChanged: false, watched };
      for (const batch of batches) {
        caller.throwIfDisconnected();
        if ('calls' in batch) await runBatch(batch, keyspace, progress, caller);
        else {
          replies[batch.index]!.push(await runOnAll(batch, { ...context, caller }));
          progress.hasChanged ||= changesKeys(batch.command);
        }
      }
      return replies.map((parts, index) => {
        const { command } = this.commands[index]!;
        return parts.length === 1 ? parts[0]! : mergeParts(command as KeyCommand, parts);
      });
    };
    const run = async (caller: Caller) => {
      try {
        return await runAll(caller);
      } catch (error) {
        if (!(error instanceof WatchedKeyChanged)) throw error;
        Object.assign(client, { database, name });
        return NULL_ARRAY;
      }
    };
    const isOnKeys = batches.every(
      (batch) => 'calls' in batch && !batch.calls.some(({ command }) => command.reachesBeyondKeys),
    );
    const keys =
      isOnKeys && !isWatching
        ? [...new Set(batches.flatMap((batch) => ('calls' in batch ? [...batch.keys] : [])))]
        : null;
    const isWrite = this.commands.some(({ command }) => changesKeys(command));
    const isPartial = isWrite && batches.length > 1;
    return { keys, sharedAccess: null, isWrite, isPartial, isBarrier: isWatching, run };
  }
}

function changesKeys(command: Command): boolean {
  return command.kind === 'write' || (command.kind === 'database' && command.isWrite);
}

/** Merges the replies of a command that was split across batches. */
function mergeParts({ merge }: KeyCommand, parts: readonly Reply[]): Reply {
  return parts.find((part) => part instanceof ReplyError) ?? merge!(parts);
}

/**
 * Adds a queued command to the last atomic batch, or starts a new batch if the last one would have
 * too many keys.
 */
function addCall(
  batches: (Batch | Call<DatabaseCommand>)[],
  call: Call,
  names: readonly string[],
): void {
  const last = batches.at(-1);
  if (last !== undefined && 'calls' in last) {
    const added = new Set(names.filter((name) => !last.keys.has(name)));
    if (last.keys.size + added.size <= BATCH_KEY_COUNT_MAX) {
      last.calls.push(call);
      for (const name of added) last.keys.add(name);
      return;
    }
  }
  batches.push({ calls: [call], keys: new Set(names) });
}

async function runBatch(
  { calls, keys }: Batch,
  keyspace: Keyspace,
  progress: Progress,
  caller: Caller,
): Promise<void> {
  const { replies, watched } = progress;
  const decide = (snapshot: Snapshot) => {
    if (watched?.areSame(snapshot) === false) throw new WatchedKeyChanged();
    return snapshot.all(
      calls.map(
        ({ command, request, database }) =>
          () =>
            command.run(request, snapshot.in(database)),
      ),
    );
  };
  try {
    const names = [...keys, ...(watched?.names ?? [])];
    const found = await keyspace.change(names, withReplyReservation(decide, caller));
    progress.watched = null;
    for (const [index, reply] of found.entries()) {
      // Writes continue after the client disconnects, but their replies are discarded.
      replies[calls[index]!.index]!.push(caller.isDisconnected ? null : reply);
    }
    progress.hasChanged ||= calls.some(({ command }) => changesKeys(command));
  } catch (error) {
    const halves = error instanceof TooManyItems ? halvesOf(calls) : null;
    if (halves === null) {
      if (!progress.hasChanged) throw error;
      for (const { index } of calls) replies[index]!.push(asReplyError(error));
      return;
    }
    // Large hashes or large values made the batch too big for one transaction, so it runs as two
    // halves.
    for (const half of halves) {
      const names = half.flatMap(({ command, request, database }) =>
        namesOf(command, request, database, keyspace),
      );
      await runBatch({ calls: half, keys: new Set(names) }, keyspace, progress, caller);
    }
  }
}

/**
 * Splits a batch into two halves: by commands, or by keys if it has only one command. Returns
 * `null` if it cannot be split.
 */
function halvesOf(calls: Call[]): Call[][] | null {
  if (calls.length > 1) {
    const middle = calls.length >> 1;
    return [calls.slice(0, middle), calls.slice(middle)];
  }
  const [call] = calls as [Call];
  const count = partsOf(call.command, call.request, 1)?.length ?? 1;
  if (count === 1) return null;
  const parts = partsOf(call.command, call.request, Math.ceil(count / 2))!;
  return parts.map((request) => [{ ...call, request }]);
}

async function runOnAll(
  { command, request, database }: Call<DatabaseCommand>,
  context: Omit<DatabaseContext, 'database'>,
): Promise<Reply> {
  try {
    return await command.run(request, { ...context, database });
  } catch (error) {
    return asReplyError(error);
  }
}
