/**
 * Generates the CLI and REPL references from the help that the command prints. Options and exit
 * statuses that several commands describe in the same words are printed once.
 */
import { runBriefly } from '../command/command.ts';
import { anchorOf, listOf } from './markdown.ts';

interface HelpScreen {
  readonly command: string;
  readonly text: string;
}

/** Matches an option and its description, which may continue on further lines. */
const OPTION = /\n {2}-.*(?:\n {3,}.*)*/g;

/** The options of this command that many other commands share are the common options. */
const MODEL_COMMAND = 'ringlet start';
const SHARING_COUNT_MIN = 3;

/** Returns a table of contents, the common options, and a section for each command. */
export async function cliSections(): Promise<string> {
  const [root, ...screens] = (await helpScreens([])) as [HelpScreen, ...HelpScreen[]];
  const options = screens.flatMap(({ text }) => text.match(OPTION) ?? []).map(unwrap);
  const common = screens
    .find(({ command }) => command === MODEL_COMMAND)!
    .text.match(OPTION)!
    .filter((one) => options.filter((other) => other === unwrap(one)).length >= SHARING_COUNT_MIN);
  return [
    screens.map(({ command }) => linkTo(command)).join(' ·\n'),
    `## ringlet\n\n${textBlock(root.text)}`,
    '## Common options',
    'Every command accepts `--help`. The section of a command says which of the others it accepts.',
    textBlock(common.join('').replaceAll('\n  ', '\n')),
    ...screens.map((screen, index) =>
      describeCommand(screen, root, screens.slice(0, index), common.map(unwrap)),
    ),
  ].join('\n\n');
}

function describeCommand(
  { command, text }: HelpScreen,
  root: HelpScreen,
  earlier: readonly HelpScreen[],
  commonOptions: readonly string[],
): string {
  const relatives = earlier.filter((one) => one.command.split(' ')[1] === command.split(' ')[1]);
  const notes: string[] = [];
  const flags: string[] = [];
  const shorten = (paragraph: string): string => {
    const [, heading] = paragraph.match(/^(Options|Cluster options|Exit status):\n/) ?? [];
    if (heading === undefined) return paragraph;
    const same = relatives.find((relative) => paragraphsOf(relative.text).includes(paragraph));
    if (same !== undefined) {
      notes.push(`It has the same ${heading.toLowerCase()} as ${linkTo(same.command)}.`);
      return '';
    }
    const rest = paragraph
      .replace(/\n {2}\d.*/g, (status) => (root.text.includes(`${status}\n`) ? '' : status))
      .replace(OPTION, (option) => {
        if (!commonOptions.includes(unwrap(option))) return option;
        const [flag] = option.match(/--[\w-]+/)!;
        if (flag !== '--help') flags.push(`\`${flag}\``);
        return '';
      });
    return rest.includes('\n') ? rest : '';
  };
  const kept = paragraphsOf(text)
    .map(shorten)
    .filter((paragraph) => paragraph !== '');
  if (flags.length > 0) {
    const noun = flags.length === 1 ? 'option' : 'options';
    notes.unshift(`It accepts the [common ${noun}](#common-options) ${listOf(flags)}.`);
  }
  const note = notes.join('\n').replace(/^It/, 'This command');
  return `## ${command}\n\n${textBlock(kept.join('\n\n'))}\n\n${note}`.trimEnd();
}

function paragraphsOf(text: string): string[] {
  return text.trim().split('\n\n');
}

function unwrap(text: string): string {
  return text.replace(/\s+/g, ' ');
}

function linkTo(command: string): string {
  return `[${command}](#${anchorOf(command)})`;
}

async function helpScreens(words: readonly string[]): Promise<HelpScreen[]> {
  const stdout = await outputOf([...words, '--help']);
  const screens = [{ command: ['ringlet', ...words].join(' '), text: stdout }];
  if (!stdout.includes('[command]\n')) return screens;
  // Commands are listed between the options and the examples, under one heading or several.
  const [, commands] = stdout.match(/^Options:$([\s\S]*?)^Examples?:$/m) ?? [];
  if (commands === undefined) throw new Error(`Cannot find the commands in this help:\n${stdout}`);
  for (const [, name] of commands.matchAll(/^ {2}(\w+)/gm)) {
    if (name !== 'help') screens.push(...(await helpScreens([...words, name!])));
  }
  return screens;
}

export async function replHelp(): Promise<string> {
  const args = ['start', '--nodes', '3', '--threads', '1', '--durability', 'memory'];
  const output = await outputOf(args, 'help');
  // The first line is dropped, because it describes the cluster and is not part of the help.
  return textBlock(output.slice(output.indexOf('\n')));
}

async function outputOf(args: readonly string[], input = ''): Promise<string> {
  const { status, stdout, stderr } = await runBriefly(args, { input });
  if (status !== 0) throw new Error(`ringlet ${args.join(' ')} failed: ${stderr}`);
  return stdout;
}

function textBlock(text: string): string {
  return `\`\`\`text\n${text.trim()}\n\`\`\``;
}
