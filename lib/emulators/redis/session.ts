/**
 * The command dispatcher of one Redis connection. It tracks `MULTI`, and turns each request into
 * either an immediate reply or a task for the keyspace.
 */

import { hostTime } from '../../../workers/system/host-time.ts';
import {
  type ClientState,
  type Command,
  checkArity,
  type DatabaseCommand,
  type KeyCommand,
  nameOf,
  namesOf,
  partsOf,
  wrongArity,
} from './commands/command.ts';
import { findCommand } from './commands/command-table.ts';
import type { Snapshot } from './items.ts';
import {
  forEach,
  type Keyspace,
  type KeyWrite,
  linearizableRead,
  TooManyItems,
} from './keyspace.ts';
import { Multi } from './multi.ts';
import { isSubscribed } from './pub-sub.ts';
import { type Reply, ReplyError, replyOfFailure } from './reply.ts';
import type { Request } from './request-parser.ts';
import type { Cursors } from './scan-cursors.ts';
import { checkSize } from './stored-value.ts';
import { type Caller, type Task, withReplyReservation } from './task.ts';
import { WatchedKeys } from './watched-keys.ts';

/**
 * The only commands that a RESP2 client may send while it is subscribed. The client could not tell
 * the replies to any other command apart from pub/sub messages.
 */
const SUBSCRIBED = /^(?:[ps]?(?:un)?subscribe|ping|quit)$/;

type Outcome = { readonly reply: Reply } | Task;

export class Session {
  private readonly keyspace: Keyspace;
  private readonly cursors: Cursors;
  private readonly client: ClientState;
  /** The commands queued since `MULTI`, or `null` outside a transaction. */
  private multi: Multi | null = null;

  constructor(keyspace: Keyspace, cursors: Cursors, client: ClientState) {
    this.keyspace = keyspace;
    this.cursors = cursors;
    this.client = client;
  }

  /** The bytes held by the queued commands and the watched keys. */
  get heldBytes(): number {
    return (this.multi?.bytes ?? 0) + this.client.watched.bytes;
  }

  end(): void {
    this.multi = null;
    this.client.watched = new WatchedKeys();
  }

  /**
   * Handles one request, and returns its reply or the task that will produce it.
   * @param name The command name, as {@link nameOf} returns it.
   */
  handle(name: string, request: Request): Outcome {
    const { client } = this;
    client.lastCommand = name;
    client.lastMs = hostTime.wallMs;
    client.totals.total_commands_processed++;
    const outcome = this.dispatch(name, request);
    client.queuedCount = this.multi?.count ?? -1;
    if ('run' in outcome && outcome.isWrite && outcome.keys) client.writtenKeys = outcome.keys;
    return outcome;
  }

  private dispatch(name: string, request: Request): Outcome {
    try {
      if (name === 'multi' || name === 'exec' || name === 'discard')
        return this.handleMulti(name, request);
      const command = findCommand(name, request);
      const { version, subscriber } = this.client;
      if (version === 2 && isSubscribed(subscriber) && !SUBSCRIBED.test(name)) {
        throw new ReplyError(
          `ERR Can't execute '${name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
        );
      }
      if (this.multi !== null && name !== 'quit') {
        return { reply: this.enqueue(this.multi, command, request) };
      }
      if (command.kind === 'connection') return { reply: command.run(request, this.client) };
      if (command.kind === 'database') return this.databaseTask(command, request);
      return this.keyTask(command, request);
    } catch (error) {
      if (this.multi !== null) this.multi.hasFailed = true;
      return { reply: replyOfFailure(error, false) };
    }
  }

  private handleMulti(name: string, request: Request): Outcome {
    checkArity(name, { arity: 1 }, request);
    const { multi, keyspace, cursors, client } = this;
    if (name === 'multi') {
      if (multi !== null) return { reply: new ReplyError('ERR MULTI calls can not be nested') };
      this.multi = new Multi();
      return { reply: 'OK' };
    }
    if (multi === null) throw new ReplyError(`ERR ${name.toUpperCase()} without MULTI`);
    const { watched } = client;
    this.end();
    if (name === 'discard') return { reply: 'OK' };
    if (!multi.hasFailed) return multi.exec({ keyspace, cursors, client }, watched);
    const problem = 'EXECABORT Transaction discarded because of previous errors.';
    return { reply: new ReplyError(problem) };
  }

  /** @throws {ReplyError} */
  private enqueue(multi: Multi, command: Command, request: Request): Reply {
    // This error is returned instead of thrown, so it does not abort the transaction.
    if (nameOf(request) === 'watch') return new ReplyError('ERR WATCH inside MULTI is not allowed');
    if (/^(?:hello|[ps]?(?:un)?subscribe)$/.test(nameOf(request))) {
      throw new ReplyError('ERR Command not allowed inside a transaction');
    }
    multi.add(command, request);
    return 'QUEUED';
  }

  private databaseTask(command: DatabaseCommand, request: Request): Task {
    const { keyspace, cursors, client } = this;
    const { database } = client;
    const { isWrite } = command;
    return {
      keys: null,
      sharedAccess: null,
      isWrite,
      isPartial: isWrite,
      run: (caller) => command.run(request, { keyspace, cursors, client, database, caller }),
    };
  }

  private keyTask(command: KeyCommand, request: Request): Task {
    const { keyspace, client } = this;
    const { database } = client;
    const names = namesOf(command, request, database, keyspace);
    const isWrite = command.kind === 'write';
    if (isWrite && names.length <= 1 && !command.reachesBeyondKeys) {
      const write = this.write(command, request);
      const run = (caller: Caller) => keyspace.write(names[0]!, write, caller);
      return { keys: names, sharedAccess: 'write', isWrite, isPartial: false, run };
    }
    const keys = [...new Set(names)];
    const decide = (snapshot: Snapshot) => command.run(request, snapshot.in(database));
    if (!isWrite) {
      // After `WATCH`, reads must be linearizable. The client may base its transaction on the value
      // that it reads, and `EXEC` would not detect that the value was stale.
      const run = (caller: Caller) => {
        const choice = client.watched.isEmpty ? undefined : linearizableRead;
        return keys.length > 1
          ? keyspace.readAtomically(names, decide, command.merge === undefined, caller, choice)
          : keyspace.read(names, decide, caller, choice);
      };
      return { keys, sharedAccess: 'read', isWrite, isPartial: false, run };
    }
    const runByKey = command.merge && this.writeByKey(command, request, names);
    const run = (caller: Caller) =>
      keyspace.change(names, withReplyReservation(decide, caller)).catch((error) => {
        if (runByKey === undefined || !(error instanceof TooManyItems)) throw error;
        return runByKey(caller).catch((failure) => replyOfFailure(failure, true));
      });
    return {
      keys: command.reachesBeyondKeys ? null : keys,
      sharedAccess: null,
      isWrite,
      isPartial: false,
      run,
    };
  }

  /**
   * Validates a multi-key write, and returns a function that writes each key independently. That is
   * not atomic, so it serves only the requests that are too large for one transaction.
   * @throws {ReplyError}
   */
  private writeByKey(
    command: KeyCommand,
    request: Request,
    names: readonly string[],
  ): (caller: Caller) => Promise<Reply> {
    const parts = partsOf(command, request, 1);
    if (parts === null) throw wrongArity(nameOf(request));
    const writes = parts.map((part) => this.write(command, part));
    return async (caller) => {
      const replies: Reply[] = [];
      await forEach(writes, async (write, index) => {
        replies[index] = await this.keyspace.write(names[index]!, write, caller);
      });
      return command.merge!(replies);
    };
  }

  /** @throws {ReplyError} */
  private write(command: KeyCommand, request: Request): KeyWrite {
    const { database } = this.client;
    const value = command.overwrite?.(request, hostTime.wallMs) ?? null;
    if (value !== null) checkSize(value, this.keyspace.valueBytesMax);
    return { decide: (snapshot) => command.run(request, snapshot.in(database)), value };
  }
}
