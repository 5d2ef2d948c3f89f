/** The form in which the user names a map or a bucket that has no items yet. */
import { messageOf } from '../../../../core/errors.ts';
import type { StoreKind, StoreName } from '../../items/item-view.ts';
import type { ViewSource } from '../../view.ts';
import { createButton, html, setText } from '../dom.ts';
import { LatestRequest } from '../latest-request.ts';

/** Returns the form, which is hidden at first, and the button that opens it. */
export function createStoreForm(
  { call }: ViewSource,
  onNamed: (store: StoreName) => void,
): { readonly button: HTMLButtonElement; readonly form: HTMLFormElement } {
  const request = new LatestRequest();
  const kind = html(
    'select',
    { 'aria-label': 'Kind' },
    html('option', { value: 'map' }, 'Map'),
    html('option', { value: 'bucket' }, 'Bucket'),
  );
  const name = html('input', { placeholder: 'Name', 'aria-label': 'Name', autocomplete: 'off' });
  const problem = html('p', { role: 'alert' });
  const forget = (): void => {
    request.cancel();
    setText(problem, '');
  };
  const close = (): void => {
    forget();
    name.value = '';
    form.hidden = true;
    button.focus();
  };
  const open = (): void => {
    form.hidden = false;
    name.focus();
  };
  const button = createButton('New map or bucket', open, { id: 'new-store' });
  const form = html(
    'form',
    { class: 'store', id: 'store-form', hidden: '' },
    ...[kind, name, html('button', {}, 'Add an item'), createButton('Cancel', close), problem],
  );
  form.addEventListener('input', forget);
  form.addEventListener('keydown', ({ key }) => key === 'Escape' && close());
  form.addEventListener('submit', (event) => {
    event.preventDefault();
    if (name.value === '') return setText(problem, 'Enter a name.');
    const store = { kind: kind.value as StoreKind, name: name.value };
    const onChecked = (): void => {
      close();
      onNamed(store);
    };
    void request.run(call('checkStore', store), onChecked, (error) =>
      setText(problem, messageOf(error)),
    );
  });
  return { button, form };
}
