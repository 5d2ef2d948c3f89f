/** Parsing call sites from the lines of Node.js stack traces. */
import test from 'ava';
import { callSiteIn } from '../../../lib/testing/try/preload/call-sites.ts';

const lines: Readonly<Record<string, string | null>> = {
  '    at addToCart (/srv/shop/src/cart.ts:12:5)': '/srv/shop/src/cart.ts:12:5',
  '    at async addToCart (/srv/shop/src/cart.ts:12:5)': '/srv/shop/src/cart.ts:12:5',
  '    at /srv/shop/src/cart.ts:12:5': '/srv/shop/src/cart.ts:12:5',
  '    at async /srv/shop/src/cart.ts:12:5': '/srv/shop/src/cart.ts:12:5',
  '    at async Promise.all (index 0)': null,
  '    at Object.handler [as GET] (/shop/app/(shop)/cart/route.ts:3:9)':
    '/shop/app/(shop)/cart/route.ts:3:9',
  '    at /srv/shop (1)/cart.ts:12:5': '/srv/shop (1)/cart.ts:12:5',
  '    at get (/srv/shop (1)/cart.ts:12:5)': '/srv/shop (1)/cart.ts:12:5',
  '    at file:///srv/my%20shop/cart.ts:12:5': '/srv/my shop/cart.ts:12:5',
  '    at async file:///srv/cart.ts:12:5': '/srv/cart.ts:12:5',
  '    at get (/srv/50%off/cart.ts:12:5)': '/srv/50%off/cart.ts:12:5',
  '    at get (file:///srv/50%off/cart.ts:12:5)': null,
  '    at get (C:\\shop\\cart.js:12:5)': 'C:\\shop\\cart.js:12:5',
  '    at async Test.run (node:internal/test_runner/test:1409:7)': null,
  '    at new Promise (<anonymous>)': null,
  'Error: at home (/a.ts:1:1)': null,
};

for (const [line, place] of Object.entries(lines)) {
  test(`${place === null ? 'no' : 'a'} call site is parsed from the stack trace line "${line.trim()}"`, (t) =>
    t.is(callSiteIn(line), place));
}
