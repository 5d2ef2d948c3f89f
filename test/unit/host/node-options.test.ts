/** Tests which Node.js options Ringlet's threads and child processes inherit. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import '../../helpers/runner/same-cases.ts';
import {
  childProcessOptions,
  quoteNodeOption,
  splitNodeOptions,
  threadOptions,
} from '../../../workers/system/node-options.ts';

const preloads = [
  '-r',
  'a b',
  '--require=a',
  '--import',
  'a',
  '--experimental_loader=a',
  '--loader',
  'a',
];
const kept = [
  '--require',
  'C:\\my app\\.pnp.cjs',
  '--experimental-loader=file:///.pnp.loader.mjs',
  '-C',
  'dev',
];
const processWide = ['--title', 'shop', '--max-old-space-size=500'];
const optionsOf = (execArgv: string[]) => ({
  execArgv,
  env: { NODE_OPTIONS: execArgv.map(quoteNodeOption).join(' ') },
});

test("only the preloads of Plug'n'Play are inherited", (t) => {
  const parent = optionsOf([...preloads, ...kept, ...processWide]);
  t.deepEqual(threadOptions(parent), optionsOf(kept));
  t.deepEqual(childProcessOptions(parent), optionsOf([...kept, ...processWide]));
});

const word = fc.string({ unit: fc.constantFrom(...'a-= "\\\n'), minLength: 1 });

testProp('splitting NODE_OPTIONS reverses quoting', [fc.array(word)], (t, words) => {
  t.deepEqual(splitNodeOptions(words.map(quoteNodeOption).join(' ')), words);
});
