/**
 * An observation is a mistake that the requests alone show, whether or not a test fails. The server
 * makes observations while the tests run. The command turns them into findings afterward, when it
 * can also read the application's source.
 */
import type { FaultName } from '../../../emulators/fault-options.ts';
import type { Origin } from './origins.ts';
import type { RequestEvent } from './request-events.ts';

/**
 * How a write relates to the value that the application read before it.
 * - `collection`: It adds or removes elements of a list, set or map.
 * - `step`: It changes a number by one.
 * - `cleared`: It removes the last element, or changes a number from one to zero.
 * - `number`: It changes a number by another amount.
 * - `unchanged`: It writes the value back unchanged, together with other changes.
 * - `initialized`: It sets a number or a collection where the read found no value, or an empty one.
 * - `added`: It sets any other attribute that the read did not find.
 * - `replaced`: It sets another value.
 * - `created`: The read found no item.
 * - `deleted`: It deletes the item.
 */
export type Overwrite =
  | 'collection'
  | 'step'
  | 'cleared'
  | 'number'
  | 'unchanged'
  | 'initialized'
  | 'added'
  | 'replaced'
  | 'created'
  | 'deleted';

export type Mistake =
  | {
      /** The application did not request the page after a `LastEvaluatedKey`. */
      readonly kind: 'ignored-page';
      readonly hasFilter: boolean;
    }
  | { readonly kind: 'repeated-page' | 'dropped-unprocessed' }
  | { readonly kind: 'applied-twice'; readonly attributes: readonly string[] }
  | {
      readonly kind: 'lost-update';
      readonly overwrite: Overwrite;
      readonly attribute: string;
      readonly keyNames: readonly string[];
      /** True if the read and the write belong to the same call into the application. */
      readonly isOneCall: boolean;
      /** True if a condition on another item might protect the write. See `guards.ts`. */
      readonly mayBeGuarded: boolean;
      /** The application's lines that led to the read, innermost first. */
      readonly readChain: readonly string[];
    }
  | { readonly kind: 'invalid-table'; readonly problems: readonly string[] };

export interface Observation {
  readonly mistake: Mistake;
  /** The injected fault that exposed the mistake, or `null` if none was needed. */
  readonly fault: FaultName | null;
  /** The operation and the table, such as `GetItem carts`. */
  readonly request: string;
  readonly origin: Origin;
  /** The requests that prove the mistake, in order. */
  readonly events: readonly RequestEvent[];
}

/** A request that has ended, as the detectors see it. */
export interface EndedRequest {
  readonly request: string;
  readonly origin: Origin;
  readonly event: RequestEvent;
}

/** True if two requests belong to the same call, or to the same test if either call is unknown. */
export function mayBeSameCall(a: Origin, b: Origin): boolean {
  return a.call !== null && b.call !== null ? a.call === b.call : a.test === b.test;
}

/** The maximum number of observations in one report. Equal observations count once. */
const COUNT_MAX = 2000;

export class Observations {
  private readonly found = new Map<string, Observation>();

  add(observation: Observation): void {
    const { mistake, request, origin } = observation;
    const key = JSON.stringify([mistake, request, origin.places, origin.test]);
    if (!this.found.has(key) && this.found.size < COUNT_MAX) this.found.set(key, observation);
  }

  /** Returns and clears the observations. */
  take(): Observation[] {
    const all = [...this.found.values()];
    this.found.clear();
    return all;
  }
}
