//! The evaluation job, which gives a new or changed image its verdicts under the active policy.

use crate::checks::evaluator::Evaluator;
use crate::checks::verdicts::NewVerdict;
use crate::limits::EVALUATE_DEADLINE;
use crate::notifications::new_image;
use crate::runtime::fault::Fault;
use crate::runtime::pool::{JobError, Work};
use kedge_model::command::Command;
use kedge_model::image::{Image, ImageTag};
use kedge_model::job::{Job, JobKind, Task};
use kedge_state::image;
use std::sync::Arc;
use std::time::Duration;

pub struct EvaluateImage(pub Arc<Evaluator>);

impl Work for EvaluateImage {
    const KIND: JobKind = JobKind::Evaluate;
    const DEADLINE: Duration = EVALUATE_DEADLINE;

    async fn run(&self, job: Job) -> Result<Command, JobError> {
        let Task::Evaluate { digest } = &job.task else {
            return Err(Fault::permanent("internal", 500, "the job is not an evaluation").into());
        };

        let image = self.0.shared.handle.read(|view| image::get(view, &job.account, digest));
        let verdicts = match image.map_err(Fault::from)? {
            Some(image) => self.evaluate(&job, &image).await?,
            // The image was deleted in the meantime.
            None => Vec::new(),
        };
        Ok(self.0.finish(&job, verdicts).await?)
    }
}

impl EvaluateImage {
    async fn evaluate(&self, job: &Job, image: &Image) -> Result<Vec<NewVerdict>, Fault> {
        let evaluator = &*self.0;
        if image.last_updated >= job.created_at {
            evaluator.signatures.prepare_evaluation(image).await;
        }

        let mut verdicts = Vec::new();
        if !image.tags.is_empty() {
            let policy = evaluator.policy(&image.account, None).await?;
            evaluator.carry_annotations(image).await?;

            let tags = image.tags.iter().map(ImageTag::full_tag).collect();
            let tags = evaluator.representative(image, tags, &policy).await?;
            verdicts = evaluator.evaluate_tags(image, &tags, &policy).await?;
        }

        // Finishing an analysis queues this job in the same log entry. Later jobs are not for a new
        // image.
        if image.analyzed_at == Some(job.created_at) {
            let Evaluator { shared, results, matcher, .. } = evaluator;
            new_image::notify_exploited(shared, results, matcher, image).await?;
        }
        Ok(verdicts)
    }
}
