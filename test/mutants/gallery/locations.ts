/** The mutants of clients that have a location. */
import type { Mutant } from '../mutant.ts';

const file = 'test/sim/locations.test.ts';

export const locationMutants: readonly Mutant[] = [
  {
    id: 'minority-passes-sequencer',
    bug: 'the sequencer accepts the writes of a location that is cut off',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/sequencer.ts',
        replace: 'if (error !== null) throw error;',
        by: '',
      },
    ],
    test: { file, title: 'every map request on the minority side' },
  },
  {
    id: 'cut-off-write-keeps-lock',
    bug: 'a write whose location is cut off keeps its item locked',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/location-router.ts',
        replace: 'mayRelocate ? [owners] : []',
        by: '[]',
      },
    ],
    test: { file, title: 'an in-flight write from the minority side' },
  },
  {
    id: 'location-fails-after-heal',
    bug: 'a request fails after a heal, until the failure detectors notice it',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/known-links.ts',
        replace: 'RECONNECT_MS = 5000',
        by: 'RECONNECT_MS = 0',
      },
    ],
    test: { file, title: 'requests succeed as soon as' },
  },
  {
    id: 'forwarding-is-free',
    bug: 'a forwarded write does not pay the latency of its location',
    checkers: ['test'],
    changes: [
      { file: 'lib/client/requests.ts', replace: 'dueMs: nowMs + delayMs', by: 'dueMs: nowMs' },
    ],
    test: { file, title: 'a client located at a node' },
  },
];
