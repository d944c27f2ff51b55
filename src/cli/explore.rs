//! `rapidmq explore`: topics and their records, browsed with the arrow keys.
//!
//! Owns: the screens and how keys lead from one to another.
//! Never: changes anything.
//! Invariants: the terminal is as it was when the verb ends.
//! Source: docs/design/gateway.md#structure.

use std::time::Duration;

use clap::Args;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyModifiers};
use ratatui::layout::{Constraint, Layout};
use ratatui::style::Stylize;
use ratatui::widgets::{Block, List, ListState, Paragraph, Wrap};
use ratatui::{DefaultTerminal, Frame};
use serde_json::Value;

use super::failure::{Failure, Kind};
use super::http::{Asked, Http, encoded};
use super::top::{bytes, count};

#[derive(Debug, Args)]
pub(crate) struct Explore {
    /// Topic to begin with.
    topic: Option<String>,
    #[command(flatten)]
    asked: Asked,
}

/// The current screen.
enum Screen {
    Topics,
    Records(String),
}

/// Everything on the screen.
struct View {
    screen: Screen,
    items: Vec<Value>,
    at: ListState,
    /// Conditions for records, or a part of a topic's name.
    filter: String,
    is_typing: bool,
    is_following: bool,
    trouble: String,
}

/// Runs the verb.
///
/// # Errors
/// The broker cannot be reached, or there is no terminal.
pub(crate) fn run(args: &Explore) -> Result<(), Failure> {
    let http = args.asked.open()?;
    let screen = args.topic.clone().map_or(Screen::Topics, Screen::Records);
    let mut view = View {
        screen,
        items: Vec::new(),
        at: ListState::default().with_selected(Some(0)),
        filter: String::new(),
        is_typing: false,
        is_following: false,
        trouble: String::new(),
    };
    view.items = view.ask(&http)?;
    let mut terminal = ratatui::try_init().map_err(|error| {
        Failure::new(Kind::Usage, "there is no terminal to draw in")
            .why(error.to_string())
            .fix("rapidmq topic list and rapidmq consume print the same as text")
    })?;
    let ended = run_screens(&mut terminal, &http, &mut view);
    ratatui::restore();
    ended
}

fn run_screens(
    terminal: &mut DefaultTerminal,
    http: &Http,
    view: &mut View,
) -> Result<(), Failure> {
    loop {
        terminal.draw(|frame| view.draw(frame))?;
        if !event::poll(Duration::from_secs(1))? {
            if view.is_following {
                view.renew(http);
            }
            continue;
        }
        let Event::Key(key) = event::read()? else {
            continue;
        };
        let is_break =
            key.modifiers.contains(KeyModifiers::CONTROL) && key.code == KeyCode::Char('c');
        if is_break || !view.press(key.code, http) {
            return Ok(());
        }
    }
}

impl View {
    fn ask(&self, http: &Http) -> Result<Vec<Value>, Failure> {
        let filter = encoded(&self.filter);
        let (answer, name) = match &self.screen {
            Screen::Topics => (
                http.get(&format!("v1/topics?limit=1000&q={filter}"))?,
                "items",
            ),
            Screen::Records(topic) if self.filter.is_empty() => {
                let path = format!(
                    "v1/topics/{}/records?json=text&from=-50&max=1000",
                    encoded(topic)
                );
                (http.get(&path)?, "records")
            }
            Screen::Records(topic) => {
                let path = format!(
                    "v1/topics/{}/search?json=text&max=500&filter={filter}",
                    encoded(topic)
                );
                (http.get(&path)?, "records")
            }
        };
        let mut items = answer[name].as_array().cloned().unwrap_or_default();
        if matches!(self.screen, Screen::Records(_)) {
            // The newest on top.
            items.reverse();
        }
        Ok(items)
    }

    fn renew(&mut self, http: &Http) {
        match self.ask(http) {
            Ok(items) => {
                self.items = items;
                self.trouble.clear();
            }
            Err(failure) => self.trouble = failure.to_string().replace('\n', " "),
        }
    }

    fn go(&mut self, screen: Screen, http: &Http) {
        self.screen = screen;
        self.filter.clear();
        self.is_following = false;
        self.at.select(Some(0));
        self.renew(http);
    }

    /// `false` ends the verb.
    fn press(&mut self, key: KeyCode, http: &Http) -> bool {
        if self.is_typing {
            self.type_filter(key, http);
            return true;
        }
        match (key, &self.screen) {
            (KeyCode::Char('q'), _) | (KeyCode::Esc, Screen::Topics) => return false,
            (KeyCode::Esc | KeyCode::Left | KeyCode::Backspace, Screen::Records(_)) => {
                self.go(Screen::Topics, http)
            }
            (KeyCode::Down | KeyCode::Char('j'), _) => self.at.select_next(),
            (KeyCode::Up | KeyCode::Char('k'), _) => self.at.select_previous(),
            (KeyCode::PageDown, _) => self.at.scroll_down_by(20),
            (KeyCode::PageUp, _) => self.at.scroll_up_by(20),
            (KeyCode::Char('/'), _) => self.is_typing = true,
            (KeyCode::Char('f'), Screen::Records(_)) => {
                self.is_following = !self.is_following;
                self.at.select(Some(0));
            }
            (KeyCode::Char('r'), _) => self.renew(http),
            (KeyCode::Enter | KeyCode::Right, Screen::Topics) => {
                if let Some(name) = self.chosen().and_then(|topic| topic["name"].as_str()) {
                    let name = name.to_owned();
                    self.go(Screen::Records(name), http);
                }
            }
            _ => {}
        }
        true
    }

    fn type_filter(&mut self, key: KeyCode, http: &Http) {
        match key {
            KeyCode::Char(letter) => self.filter.push(letter),
            KeyCode::Backspace => drop(self.filter.pop()),
            KeyCode::Enter => {
                self.is_typing = false;
                self.at.select(Some(0));
                self.renew(http);
            }
            KeyCode::Esc => {
                self.is_typing = false;
                self.filter.clear();
                self.renew(http);
            }
            _ => {}
        }
    }

    fn chosen(&self) -> Option<&Value> {
        self.items.get(self.at.selected()?)
    }

    fn draw(&mut self, frame: &mut Frame<'_>) {
        let heights = [Constraint::Fill(1), Constraint::Length(1)];
        let [body, foot] = Layout::vertical(heights).areas(frame.area());
        let (title, widths) = match &self.screen {
            Screen::Topics => (
                format!(" {} topics ", self.items.len()),
                [Constraint::Fill(1), Constraint::Length(0)],
            ),
            Screen::Records(topic) => (
                format!(" {topic}: {} records ", self.items.len()),
                [Constraint::Fill(3), Constraint::Fill(2)],
            ),
        };
        let [left, right] = Layout::horizontal(widths).areas(body);
        let is_of_topics = matches!(self.screen, Screen::Topics);
        let lines = self.items.iter().map(|item| {
            if is_of_topics {
                topic_line(item)
            } else {
                record_line(item)
            }
        });
        let list = List::new(lines.collect::<Vec<_>>())
            .highlight_symbol("> ")
            .block(Block::bordered().title(title));
        frame.render_stateful_widget(list, left, &mut self.at);
        if let Some(record) = self.chosen().filter(|_| !is_of_topics) {
            let text = Paragraph::new(details(record)).wrap(Wrap { trim: false });
            frame.render_widget(text.block(Block::bordered().title(" record ")), right);
        }
        frame.render_widget(Paragraph::new(self.hint().dim()), foot);
    }

    fn hint(&self) -> String {
        match (self.trouble.as_str(), self.is_typing, &self.screen) {
            (trouble, ..) if !trouble.is_empty() => trouble.to_owned(),
            (_, true, _) => format!("filter: {}_   Enter applies, Esc clears", self.filter),
            (.., Screen::Topics) => "arrows, Enter opens, / filter, r again, q ends".to_owned(),
            (.., Screen::Records(_)) => format!(
                "arrows, / filter: value.px>100 key:u-42 -test, f {}, Esc back, q ends",
                if self.is_following {
                    "stops following"
                } else {
                    "follows"
                }
            ),
        }
    }
}

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or(0.0)
}

fn topic_line(topic: &Value) -> String {
    format!(
        "{:<40} {:>4} partitions {:>10} records {:>10}",
        topic["name"].as_str().unwrap_or_default(),
        topic["partitions"],
        count(number(&topic["records"])),
        bytes(number(&topic["size_bytes"])),
    )
}

/// Control characters from clients would move the cursor.
fn value(value: &Value) -> String {
    let text = value["text"]
        .as_str()
        .or(value["data"].as_str())
        .unwrap_or("-");
    text.chars()
        .map(|letter| if letter.is_control() { ' ' } else { letter })
        .collect()
}

fn record_line(record: &Value) -> String {
    let time = record["timestamp"]
        .as_str()
        .and_then(|time| time.get(11..23));
    let place = format!("{}/{}", record["partition"], record["offset"]);
    format!(
        "{} {place:>12} {:<16} {}",
        time.unwrap_or("-"),
        value(&record["key"]),
        value(&record["value"])
    )
}

fn details(record: &Value) -> String {
    let parsed = record["value"]["text"].as_str();
    let text = parsed.map_or_else(|| value(&record["value"]), pretty);
    let headers = record["headers"].as_array().into_iter().flatten();
    let headers = headers.map(|header| {
        format!(
            "{}: {}\n",
            value(&serde_json::json!({ "data": header["name"] })),
            value(&header["value"])
        )
    });
    format!(
        "{}\npartition {}, offset {}\nkey {}\n{}\n{text}",
        record["timestamp"].as_str().unwrap_or("-"),
        record["partition"],
        record["offset"],
        value(&record["key"]),
        headers.collect::<String>(),
    )
}

/// Pretty-prints JSON without losing digits.
fn pretty(text: &str) -> String {
    let (mut tall, mut depth, mut in_text, mut is_escaped) = (String::new(), 0_usize, false, false);
    for letter in text.chars() {
        if in_text {
            in_text = letter != '"' || is_escaped;
            is_escaped = letter == '\\' && !is_escaped;
            tall.push(letter);
            continue;
        }
        let line = |depth: usize| format!("\n{}", "  ".repeat(depth));
        match letter {
            '{' | '[' => {
                depth += 1;
                tall.push(letter);
                tall.push_str(&line(depth));
            }
            '}' | ']' => {
                depth = depth.saturating_sub(1);
                tall.push_str(&line(depth));
                tall.push(letter);
            }
            ',' => tall.push_str(&format!(",{}", line(depth))),
            ':' => tall.push_str(": "),
            '"' => {
                in_text = true;
                tall.push(letter);
            }
            letter if letter.is_whitespace() => {}
            letter => tall.push(letter),
        }
    }
    tall
}
