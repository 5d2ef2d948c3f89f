/**
 * The workload of `ringlet replay carts`. Several clients add invoice lines to shopping carts, and
 * a final check verifies that the carts contain exactly these lines.
 *
 * A client caches the last version that it has seen of a cart, and bases its next write on that
 * version. It reads the cart again only when a response shows a concurrent write. This creates
 * siblings, as in a shop with several front ends.
 *
 * Invariants:
 * 1. The lines of a cart are spread over several clients. Each client adds its lines to a cart
 *    sequentially.
 * 2. A line is either added completely or reported as failed. Adding a line is idempotent, so a
 *    write with an unknown outcome is retried.
 * 3. At most {@link WINDOW_LINES} lines are in flight. Apart from those, memory grows by only a few
 *    bytes per line, for the ID and the checksum that the final check needs.
 */

import { hostTime } from '../../../../workers/system/host-time.ts';
import { type Backoff, backoffMs } from '../../../core/base/backoff.ts';
import { hashString } from '../../../core/base/hash.ts';
import { KeyQueue } from '../../../core/base/key-queue.ts';
import { inParallel } from '../../../core/base/parallel.ts';
import { isRingletError, messageOf } from '../../../core/errors.ts';
import { Runner } from '../../../scenarios/runner.ts';
import { CountedStore, type WorkloadStore } from '../counted-store.ts';
import { WriteLedger } from '../write-ledger.ts';
import { type Cart, cartOf, idOf, linesOf } from './cart.ts';
import type { InvoiceLine } from './invoices.ts';

const WINDOW_LINES = 8192;

const CLIENTS_PER_CART = 3;

/** The maximum number of carts that one client caches. An evicted cart costs one more read. */
const VIEWS_MAX = 512;

/** The maximum number of attempts for a request. With backoff, they span more than a minute. */
const ATTEMPT_COUNT_MAX = 150;
/** The backoff between attempts of a request. */
const BACKOFF: Backoff = { firstMs: 10, maxMs: 500 };

/** The number of carts that the final check reads concurrently. */
const CHECK_WINDOW_CARTS = 256;

/** The maximum number of differences that the check describes. The rest are only counted. */
const DIFFERENCES_MAX = 20;

export interface CartCheck {
  /**
   * The number of lines in the file that are missing from their cart or have different content
   * there.
   */
  missing: number;
  /**
   * The number of stored cart lines that the invoice file does not list for that cart, or lists
   * with different content.
   */
  invented: number;
  /** Descriptions of the first {@link DIFFERENCES_MAX} differences. */
  readonly differences: string[];
}

/** The version of a cart that a client has last seen. */
interface View {
  readonly value: Cart | undefined;
  readonly context: string;
}

interface Addition {
  readonly client: number;
  readonly invoice: string;
  readonly line: Cart;
}

export class CartReplay {
  readonly store: CountedStore<Cart>;
  /** The number of invoice lines that have been added to carts so far. */
  doneCount = 0;
  retryCount = 0;
  /** The callback that runs after each successfully added line. */
  onDone: () => void = () => {};
  /** Descriptions of the lines that could not be added. */
  readonly failures: string[] = [];
  /** The IDs of the lines that each cart must contain. */
  readonly ledger = new WriteLedger();
  /** The checksum of each line, indexed by line ID. */
  private readonly checksums: number[] = [];
  /** Each client's cache of carts, ordered from least to most recently written. */
  private readonly views: readonly Map<string, View>[];
  private readonly signal: AbortSignal;
  private readonly keyQueue = new KeyQueue({ time: hostTime });
  private readonly runner = new Runner<Addition>({
    clock: hostTime,
    clients: WINDOW_LINES,
    perform: (addition) =>
      this.keyQueue.run([`${addition.client} ${addition.invoice}`], { operation: 'add' }, () =>
        this.retry(() => this.write(addition)),
      ),
    finish: ({ line }, _, error) => {
      if (error !== null)
        this.failures.push(`Could not write line ${idOf(line)}: ${messageOf(error)}`);
      else {
        this.doneCount += 1;
        this.onDone();
      }
    },
  });

  constructor(store: WorkloadStore<Cart>, clientCount: number, signal: AbortSignal) {
    this.store = new CountedStore(store);
    this.views = Array.from({ length: clientCount }, () => new Map());
    this.signal = signal;
  }

  /**
   * Starts adding a line, but first waits if too many lines are in flight. Consecutive lines of a
   * cart go to different clients.
   */
  async add({ invoice, cartLine }: InvoiceLine): Promise<void> {
    const { length } = this.views;
    const offset = this.ledger.of(invoice).length % Math.min(CLIENTS_PER_CART, length);
    const client = (hashString(invoice, 0) + offset) % length;
    const line = cartOf(cartLine);
    this.ledger.add(invoice, cartLine.id);
    this.checksums[cartLine.id] = hashString(line, 0);
    await this.runner.start(() => ({ client, invoice, line }));
  }

  /** Resolves when no write of an invoice line is in flight. */
  drain(): Promise<void> {
    return this.runner.drain();
  }

  private async write({ client, invoice, line }: Addition): Promise<void> {
    const views = this.views[client]!;
    const key = `cart:${invoice}`;
    const view = views.get(key) ?? (await this.store.get(key));
    const { value: before = '' } = view;
    const value = before.includes(line) ? before : before + line;
    views.delete(key);
    const { context } = await this.store.put(key, value, { context: view.context });
    // A put returns no context if the cart has versions that this client has not seen. The cart
    // then stays out of the cache, so the client reads it before its next write.
    if (context !== undefined) views.set(key, { value, context });
    if (views.size > VIEWS_MAX) views.delete(views.keys().next().value!);
  }

  /**
   * Retries a request with exponential backoff.
   * @throws {RingletError} the last error, after {@link ATTEMPT_COUNT_MAX} attempts
   */
  private async retry<T>(attempt: () => Promise<T>): Promise<T> {
    for (let attemptCount = 1; ; attemptCount++) {
      try {
        return await attempt();
      } catch (error) {
        const isFinal = !isRingletError(error) || error.code === 'RINGLET_CLOSED';
        if (isFinal || this.signal.aborted || attemptCount === ATTEMPT_COUNT_MAX) throw error;
        this.retryCount += 1;
        await hostTime.sleep(backoffMs(BACKOFF, attemptCount - 1));
      }
    }
  }

  /**
   * Reads every cart and compares it with the lines of the file.
   * @param onCart Called after each cart has been checked.
   */
  async check(onCart: () => void): Promise<CartCheck> {
    const check: CartCheck = { missing: 0, invented: 0, differences: [] };
    const note = (kind: 'missing' | 'invented', text: string) => {
      check[kind] += 1;
      if (check.differences.length < DIFFERENCES_MAX) check.differences.push(text);
    };
    await inParallel(this.ledger.keys, CHECK_WINDOW_CARTS, async (invoice) => {
      const { value = '' } = await this.retry(() => this.store.get(`cart:${invoice}`));
      const lines = [...linesOf(value)];
      for (const id of this.ledger.lostOf(invoice, lines.map(idOf))) {
        note('missing', `Line ${id} is missing from cart ${invoice}.`);
      }
      const ids = new Set(this.ledger.of(invoice));
      for (const line of lines) {
        const id = idOf(line);
        if (!ids.has(id))
          note('invented', `Cart ${invoice} contains line ${id}, which does not belong to it.`);
        else if (hashString(line, 0) !== this.checksums[id]) {
          note('missing', `The original content of line ${id} is missing from cart ${invoice}.`);
          note('invented', `Cart ${invoice} contains an altered version of line ${id}.`);
        }
      }
      onCart();
    });
    return check;
  }
}
