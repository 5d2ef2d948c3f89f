/**
 * The calls of the Faults panel, which set the faults of the DynamoDB and Redis server and report
 * the requests that they affected.
 *
 * Invariant: a browser receives each affected request only once, however often it polls.
 */

import { checkInteger } from '../../../core/base/check.ts';
import type { Clocks } from '../../../core/base/time.ts';
import { RingletError } from '../../../core/errors.ts';
import type { FaultOptions, FaultsMet, MetFault } from '../../../emulators/fault-options.ts';
import { quoted } from '../code-text.ts';

/** The subset of the DynamoDB and Redis server that the Faults panel uses. */
export interface FaultInjectingServer {
  readonly faults: FaultOptions;
  setFaults(faults: FaultOptions): Promise<void>;
  faultsMet(): FaultsMet;
}

/** The active faults, and the requests that they affected since the browser's last poll. */
export interface FaultsUpdate extends Pick<FaultsMet, 'requestCount' | 'counts'> {
  /** The faults that are currently active. */
  readonly present: FaultOptions;
  /** The affected requests that the browser has not received yet, oldest first. */
  readonly met: readonly MetFault[];
  /**
   * The number of recent affected requests that the server still retains. The browser drops older
   * ones.
   */
  readonly listedCount: number;
  /** The cursor to pass to the next `faultsMet` call. */
  readonly known: number;
}

export interface FaultCalls {
  /**
   * Returns the active faults and the newly affected requests.
   *
   * @param known The cursor from the previous response, or 0.
   */
  faultsMet(known: number): Promise<FaultsUpdate>;
  /** Replaces all active faults with the given ones. */
  setFaults(faults: FaultOptions): Promise<void>;
}

/** Returns the application code that is equivalent to the `setFaults` call. */
export function codeOfFaults(faults: FaultOptions): string {
  const members = Object.entries(faults).map(([name, value]) => `${name}: ${codeOfValue(value)}`);
  return `await server.setFaults(${members.length === 0 ? '' : `{ ${members.join(', ')} }`});`;
}

function codeOfValue(value: number | boolean | readonly string[]): string {
  return typeof value === 'object' ? `[${value.map(quoted).join(', ')}]` : String(value);
}

/**
 * Creates the handlers of the Faults panel's calls.
 *
 * @param server The cluster's DynamoDB and Redis server, or `null` if it has none.
 */
export function createFaultCalls(server: FaultInjectingServer | null, time: Clocks): FaultCalls {
  /**
   * The sequence number of the next request that a fault affects. Numbering starts from the current
   * time, so it keeps increasing across server restarts. A browser that stayed open then has a
   * lower cursor, and receives all new requests.
   */
  let next = time.wallMs * 1000;
  let newest: MetFault | undefined;
  const find = (): FaultInjectingServer => {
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
      // The sequence number advances by the number of newly affected requests. Those are listed
      // after `newest`, which was the last request at the previous poll. If `newest` is no longer
      // listed, the faults were reset or the list has overflowed, so all listed requests are new.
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
