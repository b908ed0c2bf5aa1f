//! Tests the Markdown rendering of fix plans.

use kedge_remedy::{FixPlan, FixStep, StepInstruction};

#[test]
fn names_from_an_image_stay_text() {
    let instruction = StepInstruction {
        label: "npm".into(),
        language: "sh".into(),
        text: "npm install 'a```b'".into(),
    };
    let step = FixStep {
        title: "Upgrade <img src=x>\n# [a](https://example.com) @team|".into(),
        instructions: vec![instruction],
        ..FixStep::default()
    };
    let text = FixPlan { steps: vec![step], ..FixPlan::default() }.markdown();
    let heading = "### 1. Upgrade \\<img src=x\\> \\# \\[a\\](https:\u{200b}//example.com) \
                       @\u{200b}team\\|\n";
    assert!(text.contains(heading), "{text}");
    assert!(text.contains("````sh\nnpm install 'a```b'\n````\n"), "{text}");
}
