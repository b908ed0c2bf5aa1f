//! The wording of rejections and events about approvals, reviews, builds and tickets.

messages! {
    too_many_approval_requests(limit) =
        "the account has reached its limit of {limit} changes that await approval; approve or \
         reject some first";
    approval_request_not_found(waiver) = "{waiver} has no request that awaits approval";
    approval_request_changed(waiver) =
        "the request for {waiver} was replaced meanwhile; review it and try again";
    approval_own_request(waiver) = "you requested {waiver}; another user must approve it";
    too_many_minor_lines(limit) =
        "too many repositories with a line for each minor version (limit: {limit}); use patterns";
    build_batch_too_large(limit) = "a command can mark at most {limit} builds";

    approval_requested(waiver, by) = "{by} requests approval of {waiver}";
    approval_granted(waiver, by) = "{by} approved {waiver}";
    approval_refused(waiver, by) = "{by} rejected the request for {waiver}";
    waiver_needs_review(waiver, vulnerability) =
        "{waiver} needs a review, because the risk of {vulnerability} has changed";
    waiver_package_renamed(waiver, vulnerability, from, to) =
        "{waiver} needs a review, because {to} has replaced {from}, and {vulnerability} is open again";
    ticket_closed(issue) = "ticket {issue} has no open findings";
    ticket_reopened(issue) = "the findings of ticket {issue} have returned";
}
