/**
 * The calls of the panel "Faults": the faults of a served cluster, and the requests that met them.
 *
 * Invariant: a page is told of each request once, however often it asks.
 */

import { checkInteger } from '../../core/base/check.ts';
import type { Clocks } from '../../core/base/time.ts';
import { RingletError } from '../../core/errors.ts';
import type { FaultOptions, FaultsMet, MetFault } from '../../serve/fault-options.ts';
import { quoted } from '../code-text.ts';

/** The part of a served cluster that the panel uses. */
export interface FaultyServer {
  readonly faults: FaultOptions;
  setFaults(faults: FaultOptions): Promise<void>;
  faultsMet(): FaultsMet;
}

/** The faults, and the requests that met them since the last call of a page. */
export interface FaultsNews extends Pick<FaultsMet, 'requestCount' | 'counts'> {
  /** The present faults. */
  readonly present: FaultOptions;
  /** The requests that the page does not know, the oldest first. */
  readonly met: readonly MetFault[];
  /** How many of the last requests there still are. The page drops older ones. */
  readonly listedCount: number;
  /** For the next call. */
  readonly known: number;
}

export interface FaultCalls {
  /** @param known That of the last answer, or 0. */
  faultsMet(known: number): Promise<FaultsNews>;
  /** Replaces all faults by these. */
  setFaults(faults: FaultOptions): Promise<void>;
}

/** The line of a program that does the same. */
export function codeOfFaults(faults: FaultOptions): string {
  const members = Object.entries(faults).map(([name, value]) => `${name}: ${codeOfValue(value)}`);
  return `await server.setFaults(${members.length === 0 ? '' : `{ ${members.join(', ')} }`});`;
}

function codeOfValue(value: number | boolean | readonly string[]): string {
  return typeof value === 'object' ? `[${value.map(quoted).join(', ')}]` : String(value);
}

/** @param server `null` if nobody serves the cluster. */
export function createFaultCalls(server: FaultyServer | null, time: Clocks): FaultCalls {
  /**
   * The number of the next request that meets a fault. It begins with the time, because a page may stay open while its
   * server is started again: what that page knows has lower numbers, and so it gets all of the new ones.
   */
  let next = time.wallMs * 1000;
  let newest: MetFault | undefined;
  const find = (): FaultyServer => {
    if (server !== null) return server;
    throw new RingletError(
      'RINGLET_OPTION_INVALID',
      'Cannot show or set faults, because the web UI was opened without a server',
      { advice: 'Run `ringlet serve --page`, or pass the `server` option to openPage().' },
    );
  };
  return {
    async faultsMet(known) {
      checkInteger('known', known, 0, Number.MAX_SAFE_INTEGER);
      const found = find();
      const { requestCount, counts, last } = found.faultsMet();
      // If the newest one is gone, faults were set since, or all that are listed are new.
      next += last.length - 1 - (newest === undefined ? -1 : last.lastIndexOf(newest));
      newest = last.at(-1) ?? newest;
      const met = last.slice(Math.max(0, last.length - Math.max(0, next - known)));
      return {
        present: found.faults,
        requestCount,
        counts,
        met,
        listedCount: last.length,
        known: next,
      };
    },
    async setFaults(faults) {
      await find().setFaults(faults);
    },
  };
}
