/**
 * Checks that every mutant still applies to the source. The mutation test in `main.ts` checks that
 * the simulator detects them.
 */
import test from 'ava';
import { applyChanges } from '../../bench/harness/source-changes.ts';
import { messageOf } from '../../lib/core/errors.ts';
import { readText } from '../helpers/project/project-files.ts';
import { gallery } from './gallery.ts';

test('a mutant is rejected unless its text occurs exactly once', (t) => {
  const change = { file: 'a.ts', replace: 'x', by: 'y' };
  t.is(applyChanges('a.ts', 'x', [change]), 'y');
  t.throws(() => applyChanges('a.ts', 'z', [change]), { message: /there are 0 places/ });
  t.throws(() => applyChanges('a.ts', 'x x', [change]), { message: /there are 2 places/ });
});

test('every mutant still applies to the source', (t) => {
  const problems = gallery.flatMap(({ id, changes }) =>
    changes.flatMap((change) => {
      try {
        applyChanges(change.file, readText(change.file), [change]);
        return [];
      } catch (error) {
        return [`${id}: ${messageOf(error)}`];
      }
    }),
  );
  t.deepEqual(problems, []);
});

test('mutant IDs are unique', (t) => {
  t.is(new Set(gallery.map(({ id }) => id)).size, gallery.length);
});
