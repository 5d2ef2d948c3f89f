/** Detects a write that takes effect twice because the client retries it after a lost response. */
import { isDeepStrictEqual } from 'node:util';
import type { Exchange } from '../../../emulators/dynamo/exchange.ts';
import { type EndedRequest, mayBeSameCall, type Observations } from './observations.ts';
import { changedAttributes } from './request-events.ts';

/** The maximum number of writes whose retry is awaited. The oldest one is dropped first. */
const AWAITED_COUNT_MAX = 200;

/** The Redis commands that change their key again each time they run. */
const CUMULATIVE = /^(?:(?:INCR|DECR)(?:BY)?|INCRBYFLOAT|HINCRBY(?:FLOAT)?|ZINCRBY|APPEND) /;

interface LostWrite extends EndedRequest {
  /** The request's parameters, or `undefined` for a Redis command. */
  readonly parameters: object | undefined;
}

export class RepeatedWrites {
  private readonly observations: Observations;
  /** The writes whose response was lost, by operation and target. */
  private readonly awaited = new Map<string, LostWrite>();

  constructor(observations: Observations) {
    this.observations = observations;
  }

  /** True if the last request with this operation and target has lost its response. */
  isAwaited(name: string): boolean {
    return this.awaited.has(name);
  }

  /** @param exchange The DynamoDB request and its response, or `null` for a Redis command. */
  onEnd(ended: EndedRequest, name: string, exchange: Exchange | null): void {
    const { request, origin, event } = ended;
    const first = this.awaited.get(name);
    const isRetry =
      first !== undefined &&
      (event.isAgain || (exchange !== null && mayBeSameCall(first.origin, origin))) &&
      isDeepStrictEqual(first.parameters, exchange?.request);
    if (isRetry) {
      this.awaited.delete(name);
      const attributes = exchange?.writes.flatMap(changedAttributes) ?? [];
      if (exchange === null ? CUMULATIVE.test(request) : attributes.length > 0) {
        this.observations.add({
          mistake: { kind: 'applied-twice', attributes },
          fault: 'lostAnswers',
          request,
          origin: first.origin,
          events: [first.event, event],
        });
      }
    }
    if (!event.faults.includes('lostAnswers')) return;
    this.awaited.set(name, { ...ended, parameters: exchange?.request });
    if (this.awaited.size > AWAITED_COUNT_MAX) {
      this.awaited.delete(this.awaited.keys().next().value!);
    }
  }
}
