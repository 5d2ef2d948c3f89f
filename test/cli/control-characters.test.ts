/** Commands print the control characters of stored keys, values and names as escapes. */
import test from 'ava';
import { Cluster, string } from '../../lib/index.ts';
import { runBriefly } from '../helpers/command/command.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

/** `JSON.stringify` escapes only the first of these control characters. */
const TEXT = 'a\u001b\u007f\u009b\u202ez';
const QUOTED = '"a\\u001b\\u007f\\u009b\\u202ez"';

test('the REPL, inspect and errors escape control characters, and JSON keeps them', async (t) => {
  const dataDir = quickFolder(t);
  const cluster = await Cluster.open({ dataDir, nodes: 1, threads: 0, requestTimeoutMs: 120_000 });
  await cluster.map(TEXT).set(TEXT, TEXT);
  await cluster.bucket('notes', { codec: string }).put('two\nlines', 'first\nsecond');
  await cluster.close();
  const start = ['start', '--data', dataDir, '--threads', '0', '--map', TEXT];

  const script = ['maps', 'keys', `get ${QUOTED}`, 'use notes', 'keys', 'get "two\\nlines"'];
  const session = await runBriefly(start, { input: script.join('\n') });
  const lines = [QUOTED, QUOTED, QUOTED, 'bucket notes', '"two\\nlines"', 'first', 'second', ''];
  t.deepEqual(session.stdout.split('\n').slice(-lines.length), lines);

  const asJson = await runBriefly([...start, '--json'], { input: 'keys' });
  t.deepEqual(JSON.parse(asJson.stdout).commands[0].result, [TEXT]);
  const others = [
    asJson,
    await runBriefly(start, { input: `replicas ${QUOTED}\n${TEXT}\ndrop ${QUOTED}x` }),
    await runBriefly(['inspect', dataDir]),
    await runBriefly(['import', dataDir], {
      input: JSON.stringify({ map: 'm', key: 'k', [TEXT]: 1 }),
    }),
  ];
  for (const { stdout, stderr } of others) {
    t.true(`${stdout}${stderr}`.includes('\\u009b'), stderr);
    t.notRegex(`${stdout}${stderr}`.replaceAll('\n', ''), /[\p{Cc}\p{Bidi_Control}]/u);
  }
});
