/**
 * A request handler for the SDK, with the faults of the way to a server. It works with any server.
 *
 * Invariant: the connection of a write stays open if its sender gives up. A busy server may carry the write out much
 * later, and only its answer tells when that is over.
 */
import { once } from 'node:events';
import type { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import type { Prng } from '../../../lib/core/base/prng.ts';

/**
 * | fault | the server gets the request | the sender gets |
 * | --- | --- | --- |
 * | `silentAnswers` | at once | nothing, until it gives up |
 * | `cutAnswers` | at once | a broken connection |
 * | `lateRequests` | after the sender has given up | one of these two |
 * | `doubleRequests` | twice | one of the answers |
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

/** Silence is rare, since each costs its sender a second or more. */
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

/** Long enough for several other changes of an item. */
const LATE_MS_MAX = 500;

export class FaultyHandler implements RequestHandler {
  private readonly inner: RequestHandler;
  private readonly random: Prng;
  private readonly onMet: (fault: WayFault) => void;
  /** Writes that the server has not answered, also those that are still to be sent late. */
  private readonly open = new Set<Promise<unknown>>();
  private isOn = true;

  constructor(inner: RequestHandler, random: Prng, onMet: (fault: WayFault) => void) {
    this.inner = inner;
    this.random = random;
    this.onMet = onMet;
  }

  /** Ends all faults. */
  heal(): void {
    this.isOn = false;
  }

  /** Waits until the server has answered the writes so far, also those that were given up or are late. */
  async awaitWrites(): Promise<void> {
    await Promise.allSettled(this.open);
  }

  async handle(request: Request, sending: Sending = {}): Promise<Answer> {
    // The SDK makes its next attempt also if the request was given up during its pause.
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
    // Others should get to write the item before the sender tries again.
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
      // The server may have closed an idle connection just now.
      await this.send(request).then(
        () => this.onMet(fault),
        () => {},
      );
    });
    this.keepOpen(sent);
  }

  /** A refusal never stands for a write that takes place: no client could know better. */
  private async sendTwice(request: Request, sending: Sending): Promise<Answer> {
    const first = await this.send(request, sending);
    if (first.response.statusCode !== 200 || !this.isOn) return first;
    if (this.random.chance(0.5)) {
      this.sendLater(request, 'doubleRequests', Promise.resolve());
      return first;
    }
    const second = await this.send(request, sending);
    this.onMet('doubleRequests');
    // A failed condition that brings the item along is no mere refusal.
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
