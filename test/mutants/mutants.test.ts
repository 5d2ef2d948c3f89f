/**
 * Mutants still fit the sources. Whether the simulator finds them is tested by `npm run verify -- mutants`.
 */
import test from 'ava';
import { messageOf } from '../../lib/core/errors.ts';
import { readText } from '../helpers/project/project-files.ts';
import { gallery } from './gallery.ts';
import { applyChanges } from './loader.ts';

test('a mutant whose place is gone, or is not the only one, does not apply', (t) => {
  const change = { file: 'a.ts', replace: 'x', by: 'y' };
  t.is(applyChanges('a.ts', 'x', [change]), 'y');
  t.throws(() => applyChanges('a.ts', 'z', [change]), { message: /there are 0 places/ });
  t.throws(() => applyChanges('a.ts', 'x x', [change]), { message: /there are 2 places/ });
});

test('each mutant still has its places in the sources', (t) => {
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

test('mutants have names of their own', (t) => {
  t.is(new Set(gallery.map(({ id }) => id)).size, gallery.length);
});
