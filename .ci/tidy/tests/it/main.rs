//! The project rules, with one module for each subject.

mod features;
mod house;
mod locations;
mod manual;
mod operations;
mod problems;
mod reference;
mod stored_texts;
mod wording;
