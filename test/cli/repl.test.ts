/** `ringlet start` in a real terminal: the prompt, completion and progress, and Ctrl-C, which closes all files. */
import { spawn, spawnSync } from 'node:child_process';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { stripVTControlCharacters } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { Cluster } from '../../lib/index.ts';
import { commandLine } from '../helpers/command/command.ts';
import { within } from '../helpers/runner/ask-until.ts';
import { needing } from '../helpers/runner/prerequisites.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

/** The tests need the program `script` to create a terminal. Without it they are skipped. */
const hasTerminals = spawnSync('script', ['--version']).error === undefined;
const testWithTerminal = needing('script', hasTerminals, test);

/** Runs a command in a terminal of its own. */
function spawnTerminal(args: readonly string[]) {
  const command = commandLine(args).map((word) => `'${word}'`);
  const line = `stty columns 100 rows 30; exec ${command.join(' ')}`;
  return spawn('script', ['--quiet', '--return', '--command', line, '/dev/null']);
}

function openTerminal(t: ExecutionContext, args: readonly string[]) {
  const terminal = spawnTerminal(args);
  t.teardown(() => terminal.kill());
  const status = new Promise((resolve) => terminal.once('close', resolve));
  const chunks: AsyncIterator<string> = terminal.stdout.setEncoding('utf8')[Symbol.asyncIterator]();
  let shown = '';
  return {
    /** Resolves when the process has exited, which requires reading all of its output. */
    async end() {
      const read = async () => {
        for await (const _ of { [Symbol.asyncIterator]: () => chunks });
      };
      await within(read(), () => shown);
      return status;
    },
    type: (keys: string) => terminal.stdin.write(keys),
    /** Resolves when the text appears after the previously matched output. */
    async sees(text: string): Promise<void> {
      while (!shown.includes(text)) {
        const { value, done } = await within(chunks.next(), () => shown);
        if (done === true) throw new Error(`it ended before ${text}:\n${shown}`);
        shown = stripVTControlCharacters(shown + value);
      }
      shown = shown.slice(shown.indexOf(text) + text.length);
    },
  };
}

testWithTerminal(
  'the interactive REPL handles commands, Tab, Ctrl-C and `quit`, and closes its files cleanly',
  async (t) => {
    const dataDir = path.join(quickFolder(t), 'data');
    const { type, sees, end } = openTerminal(t, ['start', '--data', dataDir, '--threads', '1']);
    const steps: [keys: string, text: string][] = [
      ['put greeting hello\r', 'stored'],
      ['ki\t', 'kill '],
      ['b\r', 'b killed'],
      ['get greeting\r', 'hello'],
      ['heal\r', 'network healed'],
      ['restart b\r', 'b restarted'],
      ['plan\r', '`commit`'],
      ['fly\r', 'Unknown command `fly`'],
      ['help\r', 'close the cluster'],
      ['sleep 1h\r', 'sleeping'],
      ['\x03', 'stopped waiting'],
      ['ring watch\r', 'member'],
    ];
    await sees('map entries> ');
    for (const [keys, text] of steps) {
      type(keys);
      await sees(text);
    }
    // Ctrl-C ends `ring watch`, then clears the typed line, and then closes the cluster.
    type('\x03');
    await sees('map entries> ');
    type('put greeting');
    await sees('put greeting');
    type('\x03');
    type('get greeting\r');
    await sees('hello');
    await sees('map entries> ');
    type('\x03');
    await sees('interrupted');
    t.is(await end(), 130);

    const next = openTerminal(t, ['start', '--data', dataDir, '--threads', '1']);
    await next.sees('map entries> ');
    next.type('get greeting\r');
    await next.sees('hello');
    next.type('quit\r');
    t.is(await next.end(), 0);

    await using cluster = await Cluster.open({ dataDir });
    t.deepEqual(
      cluster.events.recent.filter(({ type }) => type === 'store'),
      [],
      'all stores were closed cleanly',
    );
  },
);

testWithTerminal(
  'a progress bar does not overwrite output lines when it is redrawn or removed',
  async (t) => {
    const printed = await text(spawnTerminal(['tour', '--seconds', '3', '--threads', '1']).stdout);
    t.regex(printed, /npm run ringlet -- start --page/, 'the output suggests the next command');
    const events = [...printed.matchAll(/(.{4}) *\d\.\d s {2}(?:Network|The network|Node)/gs)];
    t.is(events.length, 4);
    t.true(
      events.some(([, before]) => before === '\x1b[2K'),
      'the status bar was erased before an event was printed',
    );
    for (const [, before] of events) t.regex(before!, /^\x1b\[2K$|\n$/);
    // The bar is removed at the saved position of the cursor. Lines in between would be overwritten.
    const restored = printed.lastIndexOf('\x1b8');
    const saved = printed.lastIndexOf('\x1b7', restored);
    t.true(saved >= 0);
    t.false(printed.slice(saved, restored).includes('\n'));
  },
);
