/** Bugs in the handling of an intent that is lost while it is the only copy of a commit. */

import type { Mutant } from '../mutant.ts';

const FILE = 'test/sim/lost-intents.test.ts';

export const lostIntentMutants: readonly Mutant[] = [
  {
    id: 'recovery-skips-gap-over-intents',
    bug: 'crash recovery skips the intents in a gap, and shows half of a transaction',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/intents/intent-records.ts',
        replace: 'isClean ? intents : yield* this.list(settings)',
        by: 'intents',
      },
    ],
    test: { file: FILE, title: 'a gap with the fingerprints of intents fails all map calls' },
  },
  {
    id: 'recovery-skips-corrupt-intent',
    bug: 'crash recovery removes a corrupt intent, and shows half of a transaction',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/recovery/recovery.ts',
        replace: '!sequenceNumbers.isClean || !isRingletError',
        by: '!isRingletError',
      },
    ],
    test: { file: FILE, title: 'a corrupt intent fails all map calls' },
  },
  {
    id: 'full-disk-skips-corrupt-intent',
    bug: 'on a full disk, a listing omits the writes of a corrupt intent',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/recovery/full-disk-reads.ts',
        replace: '!this.isClean || !isRingletError',
        by: '!isRingletError',
      },
    ],
    test: { file: FILE, title: 'a corrupt intent fails reads on a full disk' },
  },
  {
    id: 'replay-skips-repairable-item',
    bug: 'a replay skips a corrupt item, which a missing node then repairs with an older value',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/intents/replay.ts',
        replace: 'if (!intents.isReplicaMissing(location, settings)) return;',
        by: 'return;',
      },
    ],
    test: { file: FILE, title: 'a missing node cannot repair a corrupt item' },
  },
  ...(
    [
      [
        'replay-blocks-all-maps',
        'an unavailable partition of one intent blocks recovery',
        'blocks only the reads of its own keys',
        'intents/replay.ts',
        '!isTransient(error) || requests.isOfFullDisk(error)',
        'true',
      ],
      [
        'read-overtakes-replay',
        'a read returns the value from before an unreplayed write',
        'blocks only the reads of its own keys',
        'recovery/overlay-source.ts',
        'yield* this.awaitUnreplayed(range, settings);',
        '',
      ],
      [
        'unreplayed-intent-is-voided',
        'recovery voids an intent that still has unreplayed writes',
        'survives a second crash',
        'recovery/recovery.ts',
        'while (renewed.length > 0)',
        'while (false)',
      ],
      [
        'unreplayed-intent-is-overwritten',
        'a new commit reuses the record of an intent that still has unreplayed writes',
        'survives a second crash',
        'intents/intent-log.ts',
        'records.reserve(record);',
        '',
      ],
    ] as const
  ).map(
    ([id, bug, title, file, replace, by]): Mutant => ({
      id,
      bug,
      checkers: ['test'],
      changes: [{ file: `lib/maps/sequencer/${file}`, replace, by }],
      test: { file: 'test/sim/unreplayed-writes.test.ts', title },
    }),
  ),
];
