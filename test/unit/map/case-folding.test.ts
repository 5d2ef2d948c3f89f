/** Tests that case folding is a canonical caseless match, and does not follow the runtime's Unicode version. */
import { createHash } from 'node:crypto';
import test from 'ava';
import { foldCase } from '../../../lib/maps/contract/format/case-folding.ts';

const characters = Array.from({ length: 0x2_0000 }, (_, code) => String.fromCodePoint(code));

test('strings that differ in case or composition are equal', (t) => {
  const classes = [
    ['strasse', 'Straße', 'STRAẞE'],
    ['οδοσ', 'ΟΔΟΣ', 'οδος'],
    ['\u00e5', '\u212b', 'A\u030a'],
    ['\u1ea1\u0307', 'A\u0307\u0323', 'a\u0323\u0307'],
    ['\u1f00\u03b9', '\u1f88', '\u03b1\u0345\u0313'],
    ['i\u0307', 'İ'],
    ['\ud55c', '\u1112\u1161\u11ab'],
    ['ı'],
    ['ａ', 'Ａ'],
  ];
  for (const [folded, ...others] of classes)
    for (const text of [folded!, ...others]) t.is(foldCase(text), folded!);
});

test('the letters and marks of Unicode 17.0 are compared exactly', (t) => {
  for (const text of ['\ua7ce', '\u{16ea0}', 'x\u1acf\u0323']) t.is(foldCase(text), text);
});

test('the results do not change, because they are stored', (t) => {
  const hash = createHash('sha256').update(characters.map(foldCase).join(' ')).digest('hex');
  t.is(hash, 'dfd30322d215302c7551fcb20aa31e7b2c64287b08cb3b160045b318e119c9b1');
});
