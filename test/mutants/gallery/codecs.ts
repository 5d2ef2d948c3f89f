/** Mutants of the JSON codec that change an application's strings. */
import type { Mutant } from '../mutant.ts';

const marks = 'lib/core/base/json-marks.ts';
const file = 'test/property/values/json-codec.test.ts';

export const codecMutants: readonly Mutant[] = [
  {
    id: 'string-imitates-a-date',
    bug: "a string that starts like one of the decoder's labels is read back as a date or a Buffer",
    checkers: ['test'],
    changes: [{ file: marks, replace: 'source.startsWith(NUL, 1)', by: 'false' }],
    test: { file, title: 'no string or property name' },
  },
  {
    id: 'escaped-name-is-misread',
    bug: 'the JSON decoder passes escaped property names to `JSON.parse`, which confuses them in Node.js 24',
    checkers: ['test'],
    changes: [{ file: marks, replace: 'isName ? labelName(source)', by: 'isName ? null' }],
    test: { file, title: 'an escaped property name' },
  },
];
