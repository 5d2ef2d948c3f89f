/**
 * A request handler for the AWS SDK that injects network faults. It works with any server.
 *
 * Invariant: a write's connection stays open after its sender gives up. A busy server may apply the
 * write much later, and only its response shows when that can no longer happen.
 */
import { once } from 'node:events';
import type { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import type { Prng } from '../../../lib/core/base/prng.ts';

/**
 * A network fault.
 *
 * - `silentAnswers`: the server gets the request, but the sender gets no response and times out.
 * - `cutAnswers`: the server gets the request, but the sender's connection is reset.
 * - `lateRequests`: the server gets the request only after the sender has seen a timeout or a
 *   reset.
 * - `doubleRequests`: the server gets the request twice, and the sender gets one of the responses.
 */
export type WayFault = 'silentAnswers' | 'cutAnswers' | 'lateRequests' | 'doubleRequests';

interface Request {
  readonly headers: Readonly<Record<string, string>>;
}

interface Answer {
  readonly response: { readonly statusCode: number; body: Readable | Buffer };
}

interface Sending {
  readonly abortSignal?: AbortSignal;
}

export interface RequestHandler {
  handle(request: Request, sending?: Sending): Promise<Answer>;
}

type Shares = readonly (readonly [WayFault, number])[];

/**
 * The fault rates for writes. Timeouts are rare, because each costs the sender a second or more.
 */
const writeShares: Shares = [
  ['silentAnswers', 0.004],
  ['cutAnswers', 0.02],
  ['lateRequests', 0.02],
  ['doubleRequests', 0.02],
];
const readShares: Shares = [
  ['silentAnswers', 0.001],
  ['cutAnswers', 0.005],
];

/** The maximum injected delay, which is long enough for several other writes to the same item. */
const LATE_MS_MAX = 500;

export class FaultyHandler implements RequestHandler {
  private readonly inner: RequestHandler;
  private readonly random: Prng;
  private readonly onMet: (fault: WayFault) => void;
  /**
   * The writes that the server has not responded to, including delayed writes that are not yet
   * sent.
   */
  private readonly open = new Set<Promise<unknown>>();
  private isOn = true;

  constructor(inner: RequestHandler, random: Prng, onMet: (fault: WayFault) => void) {
    this.inner = inner;
    this.random = random;
    this.onMet = onMet;
  }

  /** Stops injecting faults. */
  heal(): void {
    this.isOn = false;
  }

  /**
   * Waits until the server has responded to all writes so far, including abandoned and delayed
   * ones.
   */
  async awaitWrites(): Promise<void> {
    await Promise.allSettled(this.open);
  }

  async handle(request: Request, sending: Sending = {}): Promise<Answer> {
    // The SDK retries even if the request was aborted during the backoff.
    if (sending.abortSignal?.aborted) return silence(sending);
    const shares = isWrite(request) ? writeShares : readShares;
    const [fault] = (this.isOn && shares.find(([, share]) => this.random.chance(share))) || [];
    if (fault === undefined) return this.send(request, sending);
    if (fault === 'doubleRequests') return this.sendTwice(request, sending);
    if (fault === 'lateRequests') {
      const failure = this.random.chance(0.2) ? silence(sending) : cut();
      this.sendLater(request, fault, failure);
      return failure;
    }
    await this.send(request, sending);
    this.onMet(fault);
    if (fault === 'silentAnswers') return silence(sending);
    // The delay lets other writers change the item before the sender retries.
    if (isWrite(request)) await setTimeout(this.random.int(LATE_MS_MAX));
    return cut();
  }

  private send(request: Request, sending: Sending = {}): Promise<Answer> {
    if (!isWrite(request)) return this.exchange(request, sending);
    const answer = this.exchange(request, {});
    this.keepOpen(answer);
    return sending.abortSignal ? Promise.race([answer, silence(sending)]) : answer;
  }

  private keepOpen(write: Promise<unknown>): void {
    this.open.add(write);
    void Promise.allSettled([write]).then(() => this.open.delete(write));
  }

  private async exchange(request: Request, sending: Sending): Promise<Answer> {
    const answer = await this.inner.handle(request, sending);
    answer.response.body = await buffer(answer.response.body as Readable);
    return answer;
  }

  private sendLater(request: Request, fault: WayFault, after: Promise<unknown>): void {
    const sent = Promise.allSettled([after]).then(async () => {
      await setTimeout(this.random.int(LATE_MS_MAX));
      // Errors are ignored, because the server may have just closed an idle connection.
      await this.send(request).then(
        () => this.onMet(fault),
        () => {},
      );
    });
    this.keepOpen(sent);
  }

  /**
   * Sends a request twice. The sender never gets a plain rejection for a write that is applied,
   * because no client could detect that.
   */
  private async sendTwice(request: Request, sending: Sending): Promise<Answer> {
    const first = await this.send(request, sending);
    if (first.response.statusCode !== 200 || !this.isOn) return first;
    if (this.random.chance(0.5)) {
      this.sendLater(request, 'doubleRequests', Promise.resolve());
      return first;
    }
    const second = await this.send(request, sending);
    this.onMet('doubleRequests');
    // A failed condition that returns the item is not a plain rejection, so the sender may receive
    // it.
    return String(second.response.body).includes('"Item"') ? second : first;
  }
}

function isWrite({ headers }: Request): boolean {
  return /Put|Delete|Write/.test(headers['x-amz-target'] ?? '');
}

async function cut(): Promise<never> {
  throw Object.assign(new Error('socket hang up'), { code: 'ECONNRESET' });
}

async function silence({ abortSignal }: Sending): Promise<never> {
  if (!abortSignal!.aborted) await once(abortSignal!, 'abort');
  throw Object.assign(new Error('Request aborted'), { name: 'AbortError' });
}
