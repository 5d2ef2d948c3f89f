/**
 * A minimal pipelining Redis client for benchmarks, which speaks RESP2.
 *
 * Invariants:
 * 1. Replies are matched to commands in order.
 * 2. A command is never retried. After the connection fails, every command rejects immediately.
 * 3. No error message contains the password.
 */
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { writeReply } from '../../emulators/redis/reply.ts';
import type { RedisAddress } from '../plan/redis-url.ts';
import { parseReply, type RedisReply } from '../workloads/redis-reply.ts';
import { StoreError } from '../workloads/store-error.ts';

/** How long the server may be silent while a command is waiting for its reply. */
export const REPLY_TIMEOUT_MS = 10_000;

/** How often an idle connection sends `PING`. The shortest idle timeout of Redis is one second. */
const KEEPALIVE_INTERVAL_MS = 400;

const CLOSED = 'the benchmark closed the connection';

export class RedisConnection {
  /** A signal that aborts, with a StoreError, when the connection fails or is closed. */
  readonly closed: AbortSignal;
  private readonly controller = new AbortController();
  private readonly socket: Socket;
  private readonly password: string;
  private readonly timer: NodeJS.Timeout;
  private readonly waiting: PromiseWithResolvers<RedisReply>[] = [];
  private unsent: Uint8Array[] = [];
  private unread: Buffer = Buffer.alloc(0);
  private keepalive: NodeJS.Timeout | undefined;
  private isDraining = false;

  /**
   * Connects, authenticates and selects the database.
   * @param signal Cancels the attempt to connect.
   * @throws {StoreError} if the server is unreachable or refuses the connection
   */
  static async open(address: RedisAddress, signal?: AbortSignal): Promise<RedisConnection> {
    signal?.throwIfAborted();
    const { username, password, database } = address;
    const connection = new RedisConnection(address);
    const close = () => connection.close();
    signal?.addEventListener('abort', close);
    try {
      if (username !== '') await connection.send('AUTH', username, password);
      else if (password !== '') await connection.send('AUTH', password);
      if (database !== 0) await connection.send('SELECT', String(database));
      await connection.send('PING');
      connection.keepAlive();
      return connection;
    } catch (error) {
      close();
      throw error;
    } finally {
      signal?.removeEventListener('abort', close);
    }
  }

  private constructor({ host, port, isTls, password }: RedisAddress) {
    this.closed = this.controller.signal;
    this.password = password;
    this.socket = isTls
      ? connectTls({ host, port, ...(isIP(host) === 0 && { servername: host }) })
      : connect({ host, port });
    this.socket
      .setNoDelay()
      .on('data', (chunk: Buffer) => this.receive(chunk))
      .on('error', (error: NodeJS.ErrnoException) =>
        this.fail(`the connection failed (${error.code ?? error.message})`),
      )
      .on('close', () => this.fail('the server closed the connection'));
    this.timer = setTimeout(() => {
      if (this.waiting.length === 0) return;
      this.fail(`the server did not respond for ${REPLY_TIMEOUT_MS / 1000} seconds`);
    }, REPLY_TIMEOUT_MS);
  }

  /**
   * Sends a command. All commands of one tick leave in a single write.
   * @throws {StoreError} if the reply is an error, or the connection fails
   */
  send(...words: readonly (string | Uint8Array)[]): Promise<RedisReply> {
    if (this.closed.aborted) return Promise.reject(this.closed.reason);
    if (this.isDraining) return Promise.reject(new StoreError('DISCONNECTED', CLOSED));
    if (this.unsent.length === 0) process.nextTick(() => this.flush());
    // A command has the same encoding as a reply that is an array of bulk strings.
    const command = words.map((word) => (typeof word === 'string' ? Buffer.from(word) : word));
    writeReply(this.unsent, command, 2);
    if (this.waiting.length === 0) this.timer.refresh();
    const reply = Promise.withResolvers<RedisReply>();
    this.waiting.push(reply);
    return reply.promise;
  }

  /** Refuses new commands, and closes the connection when the server has answered the earlier ones. */
  async drainAndClose(): Promise<void> {
    this.isDraining = true;
    await this.waiting.at(-1)?.promise.catch(() => {});
    this.close();
  }

  close(): void {
    this.fail(CLOSED);
  }

  private keepAlive(): void {
    if (this.closed.aborted) return;
    this.keepalive = setInterval(() => {
      // A failed connection is reported through `closed`.
      if (this.waiting.length === 0) this.send('PING').catch(() => {});
    }, KEEPALIVE_INTERVAL_MS);
  }

  private flush(): void {
    if (!this.closed.aborted) this.socket.write(Buffer.concat(this.unsent));
    this.unsent = [];
    this.keepalive?.refresh();
  }

  private receive(chunk: Buffer): void {
    this.timer.refresh();
    const bytes = this.unread.length === 0 ? chunk : Buffer.concat([this.unread, chunk]);
    let offset = 0;
    try {
      for (let next = parseReply(bytes, 0); next !== null; next = parseReply(bytes, offset)) {
        offset = next.end;
        const { reply } = next;
        const command = this.waiting.shift()!;
        if (reply instanceof StoreError) command.reject(this.withoutPassword(reply));
        else command.resolve(reply);
      }
    } catch {
      this.fail('the server does not speak the Redis protocol');
    }
    this.unread = bytes.subarray(offset);
  }

  /** Redis quotes the arguments of a command that it does not know, which can be `AUTH`. */
  private withoutPassword(error: StoreError): StoreError {
    if (this.password === '') return error;
    const message = error.message.replace(/, with args beginning with.*/, '');
    return new StoreError(error.code, message.replaceAll(this.password, '***'));
  }

  private fail(reason: string): void {
    if (this.closed.aborted) return;
    const error = new StoreError('DISCONNECTED', reason);
    clearTimeout(this.timer);
    clearInterval(this.keepalive);
    this.socket.destroy();
    this.controller.abort(error);
    for (const { reject } of this.waiting.splice(0)) reject(error);
  }
}
