/**
 * Adds invoice lines to carts through several clients, and checks afterwards that the carts hold exactly these lines.
 *
 * A client keeps the last version that it has seen of a cart and bases its next write on it. It reads only after an
 * answer shows that other clients have written too. This produces siblings, as in a shop with several front ends.
 *
 * Invariants:
 * 1. Several clients add the lines of one cart. Each client adds its lines of a cart one after the other.
 * 2. A line is added completely or given up. Adding it twice changes nothing, so a write with an uncertain outcome is
 *    tried again.
 * 3. At most {@link WINDOW_LINES} lines are under way. Otherwise memory grows by a few bytes per line only: its id
 *    and a checksum, for the check.
 */

import { hostTime } from '../../../workers/system/host-time.ts';
import { type Backoff, backoffMs } from '../../core/base/backoff.ts';
import { hashString } from '../../core/base/hash.ts';
import { KeyQueue } from '../../core/base/key-queue.ts';
import { inParallel } from '../../core/base/parallel.ts';
import { Runner } from '../../core/base/runner.ts';
import { isRingletError, messageOf } from '../../core/errors.ts';
import { Ledger } from '../workload/ledger.ts';
import { CountedStore, type WorkloadStore } from '../workload/store.ts';
import { type Cart, cartOf, idOf, linesOf } from './cart.ts';
import type { InvoiceLine } from './invoices.ts';

const WINDOW_LINES = 8192;

const CLIENTS_PER_CART = 3;

/** Carts that one client remembers. A cart that is forgotten costs one more read. */
const VIEWS_MAX = 512;

/** Attempts at a request before it is given up: with the pauses between them, more than a minute. */
const ATTEMPT_COUNT_MAX = 150;
/** The backoff between attempts of a request. */
const BACKOFF: Backoff = { firstMs: 10, maxMs: 500 };

/** The check reads this many carts at a time. */
const CHECK_WINDOW_CARTS = 256;

/** Further differences are counted, but not described. */
const DIFFERENCES_MAX = 20;

export interface CartCheck {
  /** Lines of the file that are not in their cart, or there with other contents. */
  missing: number;
  /** Lines in a cart that the file does not have for it, or has with other contents. */
  invented: number;
  /** Descriptions of the first ones. */
  readonly differences: string[];
}

/** A cart as a client last saw it. */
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
  /** Lines added so far. */
  doneCount = 0;
  retryCount = 0;
  /** Called after each line that was added. */
  onDone: () => void = () => {};
  /** Descriptions of the lines that could not be added. */
  readonly failures: string[] = [];
  /** The lines that each cart must have, by their ids. */
  readonly ledger = new Ledger();
  /** The checksum of each line, by its id. */
  private readonly checksums: number[] = [];
  /** For each client the carts that it has seen last, oldest first. */
  private readonly views: readonly Map<string, View>[];
  private readonly signal: AbortSignal;
  private readonly turns = new KeyQueue({ time: hostTime });
  private readonly runner = new Runner<Addition>({
    clock: hostTime,
    clients: WINDOW_LINES,
    perform: (addition) =>
      this.turns.run([`${addition.client} ${addition.invoice}`], { operation: 'add' }, () =>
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

  /** Starts to add a line, after a wait if too many are under way. Neighbouring lines of a cart go to different clients. */
  async add({ invoice, cartLine }: InvoiceLine): Promise<void> {
    const { length } = this.views;
    const offset = this.ledger.of(invoice).length % Math.min(CLIENTS_PER_CART, length);
    const client = (hashString(invoice, 0) + offset) % length;
    const line = cartOf(cartLine);
    this.ledger.add(invoice, cartLine.id);
    this.checksums[cartLine.id] = hashString(line, 0);
    await this.runner.start(() => ({ client, invoice, line }));
  }

  /** Settles when no line is under way. */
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
    // Without a context there are versions that this client has not seen. It reads before its next write.
    if (context !== undefined) views.set(key, { value, context });
    if (views.size > VIEWS_MAX) views.delete(views.keys().next().value!);
  }

  /** @throws {RingletError} the last error, after {@link ATTEMPT_COUNT_MAX} attempts */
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

  /** Reads every cart and compares it with the lines of the file. @param onCart Called after each cart. */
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
