/** The search field in the top bar, an ARIA combobox. The `/` key focuses it. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { customerApi, describeError, rejectionApi, ruleApi } from '../api.ts';
import { el } from '../element.ts';
import { useDebounced, usePoll } from '../polling.ts';
import { formatLink } from '../route.ts';
import { findSuggestions, type SearchResult } from '../search/find-suggestions.ts';
import { hasEvidence, Rank, type Suggestion } from '../search/ranking.ts';
import { useSession } from '../session.ts';
import { renderIcon } from './icons.ts';
import { VERBATIM_INPUT } from './layout.ts';

export function SearchBox(): JSX.Element {
  const input = useRef<HTMLInputElement>(null);
  const [text, setText] = useState('');
  const [isFocused, setFocused] = useState(false);
  const [chosenIndex, setChosenIndex] = useState<number | null>(null);
  // Remembers that Enter was pressed, because the suggestions may not have arrived yet.
  const [isSubmitted, setSubmitted] = useState(false);
  const result = useSearch(text.trim(), isSubmitted);
  const suggestions = result?.suggestions ?? [];
  const changeText = (value: string): void => {
    setText(value);
    setChosenIndex(null);
    setSubmitted(false);
  };
  const open = ({ view, params }: Suggestion): void => {
    changeText('');
    location.hash = formatLink(view, params);
  };
  const activeIndex = chosenIndex ?? (result?.hasDefault ? 0 : -1);
  const active = suggestions[activeIndex];
  useEffect(() => {
    if (!isSubmitted || result === undefined) return;
    if (active === undefined) setSubmitted(false);
    else open(active);
  }, [isSubmitted, result]);
  useEffect(() => {
    document.getElementById(`suggestion-${activeIndex}`)?.scrollIntoView({ block: 'nearest' });
  }, [activeIndex]);
  useSlashKey(() => input.current?.focus());
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = { ArrowDown: 1, ArrowUp: active ? -1 : 0 }[event.key];
    if (event.key === 'Enter') setSubmitted(true);
    else if (event.key === 'Escape') changeText('');
    else if (step !== undefined && suggestions.length > 0)
      setChosenIndex((activeIndex + step + suggestions.length) % suggestions.length);
    else return;
    event.preventDefault();
  };
  const isOpen = isFocused && text.trim() !== '';
  const hasList = isOpen && suggestions.length > 0;
  return el(
    'div.search',
    renderIcon('search'),
    el('input', {
      ref: input,
      type: 'text',
      role: 'combobox',
      value: text,
      placeholder: 'Search IDs, addresses and rules',
      ...VERBATIM_INPUT,
      'aria-label': 'Search',
      'aria-autocomplete': 'list',
      'aria-expanded': hasList,
      'aria-controls': hasList ? 'suggestions' : undefined,
      'aria-activedescendant': hasList && active ? `suggestion-${activeIndex}` : undefined,
      onInput: (event) => changeText(event.currentTarget.value),
      onFocus: () => setFocused(true),
      onBlur: () => setFocused(false),
      onKeyDown,
    }),
    el('kbd', { 'aria-hidden': true }, '/'),
    isOpen &&
      el(
        'div.suggestions',
        hasList && renderSuggestions(suggestions, activeIndex, open),
        describeStatus(result).map((sentence) => el('p.muted', sentence)),
      ),
  );
}

/** Returns undefined until the result for `text` has arrived. After Enter, it does not wait for a pause in typing. */
function useSearch(text: string, isSubmitted: boolean): SearchResult | undefined {
  const query = useDebounced(text, isSubmitted ? 0 : undefined);
  const { domains, customerKeys, hasCustomerStore } = useSession().caller;
  const sources = {
    domains,
    customerKeys,
    ruleApi,
    rejectionApi,
    customerApi: hasCustomerStore ? customerApi : null,
  };
  const { data } = usePoll(
    async (signal) => (query === '' ? undefined : findSuggestions(query, { ...sources, signal })),
    [query],
    null,
  );
  return query === text ? data : undefined;
}

function describeStatus(result: SearchResult | undefined): string[] {
  if (result === undefined) return ['Searching…'];
  const { suggestions, hasDefault, failures, problems } = result;
  if (failures.length > 0) return [`Incomplete: ${describeError(failures[0])}`, ...problems];
  if (hasDefault) return [...problems];
  if (suggestions.length === 0)
    return ['No matches. Try an ID, an IP address, a rule or key=value.', ...problems];
  const advice = suggestions.some(hasEvidence)
    ? 'Several clients have this value. Choose one.'
    : 'No known client has exactly this value. Choose a suggestion.';
  return [advice, ...problems];
}

function renderSuggestions(
  suggestions: readonly Suggestion[],
  activeIndex: number,
  open: (suggestion: Suggestion) => void,
): JSX.Element {
  const renderOption = ([index, suggestion]: [number, Suggestion]): JSX.Element =>
    el(
      'li',
      {
        id: `suggestion-${index}`,
        role: 'option',
        'aria-selected': index === activeIndex,
        onClick: () => open(suggestion),
      },
      el('span.name', suggestion.title),
      el('small', `${suggestion.params.domain} · ${suggestion.detail}`),
    );
  const renderGroup = (label: string, isIncluded: (rank: Rank) => boolean, hasHeading = true) => {
    const options = [...suggestions.entries()].filter(([, { rank }]) => isIncluded(rank));
    const heading = hasHeading && el('li.heading', { role: 'presentation' }, label);
    const props = { role: 'group', 'aria-label': label } as const;
    return options.length > 0 && el('ul', props, heading, options.map(renderOption));
  };
  return el(
    'div',
    {
      id: 'suggestions',
      role: 'listbox',
      'aria-label': 'Suggestions',
      // The field must keep the focus, or the list would close before the click.
      onMouseDown: (event) => event.preventDefault(),
    },
    renderGroup('Matches', (rank) => rank <= Rank.MORE, false),
    renderGroup('Traffic unknown', (rank) => rank === Rank.UNKNOWN),
    renderGroup('No traffic seen', (rank) => rank === Rank.IDLE),
  );
}

function useSlashKey(focus: () => void): void {
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent): void => {
      if (event.key !== '/' || (event.target as Element).closest('input, select, dialog')) return;
      event.preventDefault();
      focus();
    };
    document.addEventListener('keydown', onKeyDown);
    return () => document.removeEventListener('keydown', onKeyDown);
  }, []);
}
