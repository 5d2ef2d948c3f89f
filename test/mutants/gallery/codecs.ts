/** Mutants of the JSON codec that confuse an application's strings with dates and Buffers. */
import type { Mutant } from '../mutant.ts';

const marks = 'lib/core/base/json-marks.ts';
const file = 'test/property/values/json-codec.test.ts';

export const codecMutants: readonly Mutant[] = [
  {
    id: 'string-imitates-a-date',
    bug: "a string that starts like one of the decoder's labels is read back as a date or a Buffer",
    checkers: ['test'],
    changes: [{ file: marks, replace: "return 's';", by: 'return null;' }],
    test: { file, title: 'no string or property name' },
  },
  {
    id: 'escaped-quote-starts-a-string',
    bug: 'the JSON decoder inserts a label after a quote inside a string',
    checkers: ['test'],
    changes: [{ file: marks, replace: '=== JsonCode.backslash', by: '=== -1' }],
    test: { file, title: 'no string or property name' },
  },
];
