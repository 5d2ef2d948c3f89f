/**
 * A client that creates, renews, deletes, reads and lists its own sessions, one operation at a time.
 * Its ledger predicts every result. New keys keep replacing old ones, which exposes leaks per key.
 */
import type { Prng } from '../../../lib/core/base/prng.ts';
import type { ClusterMap } from '../../../lib/index.ts';

const VALUE_BYTES = 1000;
/** Operations choose among this many recent sessions, including expired and deleted ones. */
const RECENT_COUNT = 1000;
/** The cluster's clock and `Date.now()` may differ by this much. */
const CLOCK_SKEW_MS = 250;

interface Session {
  readonly version: number;
  readonly expiresMs: number;
}

export class SessionClient {
  private readonly sessions: ClusterMap<string>;
  private readonly prefix: string;
  private readonly random: Prng;
  private readonly ttlMs: number;
  /** The sessions that may exist. Expired ones are removed, so that the ledger does not grow. */
  private readonly ledger = new Map<string, Session>();
  private sessionCount = 0;
  private version = 0;

  constructor(sessions: ClusterMap<string>, prefix: string, random: Prng, ttlMs: number) {
    this.sessions = sessions;
    this.prefix = prefix;
    this.random = random;
    this.ttlMs = ttlMs;
  }

  /** Performs a random operation, and throws if its result contradicts the ledger */
  async step(): Promise<void> {
    const percent = this.random.int(100);
    const age = this.random.int(1 + Math.min(this.sessionCount, RECENT_COUNT));
    const key = `${this.prefix}${this.sessionCount - age}`;
    if (percent < 25) await this.write(`${this.prefix}${++this.sessionCount}`);
    else if (percent < 50) await this.write(key);
    else if (percent < 55) {
      await this.sessions.delete(key);
      this.ledger.delete(key);
    } else {
      const startMs = Date.now();
      this.check(key, await this.sessions.get(key), startMs);
    }
  }

  /** Lists all sessions of this client, and throws if they contradict the ledger */
  async list(): Promise<void> {
    const startMs = Date.now();
    const listed = new Set<string>();
    for await (const [key, value] of this.sessions.entries({ prefix: this.prefix })) {
      this.check(String(key), value, startMs);
      listed.add(String(key));
    }
    for (const key of this.ledger.keys()) {
      if (listed.has(key)) continue;
      this.check(key, undefined, startMs);
      this.ledger.delete(key);
    }
  }

  private async write(key: string): Promise<void> {
    const session = { version: ++this.version, expiresMs: Date.now() + this.ttlMs };
    await this.sessions.set(key, textOf(key, session), { expiresMs: session.expiresMs });
    this.ledger.set(key, session);
  }

  private check(key: string, value: string | undefined, startMs: number): void {
    const session = this.ledger.get(key);
    if (value === undefined) {
      if (session === undefined || session.expiresMs < Date.now() + CLOCK_SKEW_MS) return;
      throw new Error(`session ${key} is lost`);
    }
    if (session === undefined || session.expiresMs < startMs - CLOCK_SKEW_MS) {
      throw new Error(`session ${key} exists after its expiry or deletion`);
    }
    if (value !== textOf(key, session)) throw new Error(`session ${key} has a wrong value`);
  }
}

function textOf(key: string, { version }: Session): string {
  return ''.padEnd(VALUE_BYTES, `${key} ${version} `);
}
