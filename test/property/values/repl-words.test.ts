/** The REPL's parser round-trips quoted keys, and rejects malformed lines only with input errors. */
import { fc, testProp } from '@fast-check/ava';
import { parseCommand } from '../../../lib/local-cluster/repl/repl.ts';
import { InputError } from '../../../lib/terminal/exit.ts';
import '../../helpers/runner/same-cases.ts';

const text = fc.string({ unit: fc.constantFrom(...'"\'\\ \t\n#[=,an😀') });

testProp('the REPL reads any key that is quoted as a JSON string', [text], (t, key) => {
  t.deepEqual(parseCommand(`set ${JSON.stringify(key)} a  b`).words, [key, 'a  b']);
});

testProp(
  'the REPL either parses a line or throws an input error',
  [fc.constantFrom('get', 'set', 'link', 'backup', 'job-retry', 'use'), text],
  (t, name, rest) => {
    try {
      t.is(parseCommand(`${name} ${rest}`).name, name);
    } catch (error) {
      t.true(error instanceof InputError);
    }
  },
);
